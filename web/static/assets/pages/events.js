import { html, useEffect, useRef, useState } from '../lib.js';
import { follow } from '../api.js';
import { projectOf, shortName } from '../store.js';
import { Empty, Head } from '../ui.js';
import { clock, moment, shortDigests } from '../format.js';

const KEPT = 2000;
const bad = /crashed|dead|failed|refused|lost|revoked/,
  good = /running|done|back|ready|succeeded|joined/;

export function Events() {
  return html`<${Head} title="Events" sub="What happened, and who did it." /><${EventList} query="" search />`;
}

// EventList shows the events that match query, newest first, and updates live.
export function EventList({ query, search }) {
  const all = useRef([]),
    [, show] = useState(0),
    [state, setState] = useState('connecting'),
    [text, setText] = useState(''),
    [more, setMore] = useState(100);
  useEffect(() => {
    const ctl = new AbortController();
    let frame = 0,
      last = 0;
    all.current = [];
    follow(
      () => `/events?follow=true&${query}${last ? '&since=' + last : '&lines=500'}`,
      ctl.signal,
      (list) => {
        all.current.push(...list);
        last = list.at(-1).seq || last;
        if (all.current.length > KEPT) all.current.splice(0, all.current.length - KEPT);
        if (!frame)
          frame = requestAnimationFrame(() => {
            frame = 0;
            show((n) => n + 1);
          });
      },
      setState,
    );
    return () => {
      ctl.abort();
      cancelAnimationFrame(frame);
    };
  }, [query]);
  const list = all.current
    .filter((e) => !text || JSON.stringify(e).toLowerCase().includes(text.toLowerCase()))
    .reverse();
  return html`${
    search &&
    html`<input
      class="search"
      type="search"
      style="margin-bottom: 14px"
      aria-label="Search events"
      placeholder="App, cell, kind or user"
      value=${text}
      onInput=${(e) => setText(e.target.value)}
    />`
  }
  ${
    state !== 'live' &&
    state !== 'connecting' &&
    html`<p class="muted">${state === 'lost' ? 'Connection lost, reconnecting.' : state}</p>`
  }
  ${
    list.length
      ? html`<ul class="card events">
            ${list.slice(0, more).map(
              (e) =>
                html`<li key=${e.seq}>
                  <time datetime=${e.at} title=${moment(e.at)}>${clock(e.at)}</time>
                  <span><span class="tag ${tone(e.kind)}">${e.kind}</span></span>
                  <span class="wrap">
                    <${Subject} e=${e} />
                    ${shortDigests(e.message ?? '')} ${e.count > 1 && `(${e.count} times)`}
                    ${e.actor && html`<span class="muted">by ${e.actor}</span>`}
                  </span>
                </li>`,
            )}
          </ul>
          ${
            list.length > more &&
            html`<p class="section"><button onClick=${() => setMore(more + 300)}>Show more</button></p>`
          }`
      : html`<${NoEvents} loading=${state === 'connecting'} searching=${!!text} />`
  }`;
}

const tone = (kind) => (bad.test(kind) ? 'bad' : good.test(kind) ? 'ok' : '');

function NoEvents({ loading, searching }) {
  if (loading) return html`<p class="muted">Loading…</p>`;
  return html`<${Empty}
    icon=${searching ? 'Search' : 'History'}
    title=${searching ? 'No event matches' : 'No events yet'}
  />`;
}

// Subject links to what an event is about. For deploys and forks, e.app has their name and project, and is no app.
/** @param {{ e: API.Event }} props */
function Subject({ e }) {
  if (e.app && e.kind.startsWith('deploy.'))
    return html`<a href=${`/projects/${projectOf(e.app)}/deploys`}>${shortName(e.app)}</a>`;
  if (e.kind.startsWith('operation.')) return html`<a href="/operations">Operations</a>`;
  if (e.app && e.kind.startsWith('fork.'))
    return html`<a href=${`/projects/${projectOf(e.app)}/forks`}>${shortName(e.app)}</a>`;
  if (e.app) return html`<a href=${'/apps/' + e.app}>${e.app}${e.index >= 0 ? '/' + e.index : ''}</a>`;
  if (e.task) return html`<a href=${'/tasks/' + e.task}>${e.task}</a>`;
  return e.cell && html`<a href=${'/cells/' + encodeURIComponent(e.cell)}>${e.cell}</a>`;
}
