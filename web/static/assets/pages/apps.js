import { html, useState } from '../lib.js';
import { store, useStore, sortedApps, projectOf, upCount } from '../store.js';
import { AppState, Empty, Head, Rows, summary, usePhone } from '../ui.js';
import { Spark } from '../chart.js';
import { mayChange } from '../session.js';
import { bytes, colour, percent } from '../format.js';

const filters = [
  ['', 'All'],
  ['running', 'Running'],
  ['sleeping', 'Sleeping'],
  ['bad', 'With problems'],
  ['stopped', 'Stopped'],
];

/** @param {StoredApp} a */
function matches(a, text, filter) {
  if (
    text &&
    !(a.spec.name + ' ' + a.spec.image + ' ' + a.spec.urls.join(' ')).toLowerCase().includes(text.toLowerCase())
  )
    return false;
  if (filter === 'running') return a.n.running > 0;
  if (filter === 'sleeping') return a.n.sleeping > 0;
  if (filter === 'stopped') return a.spec.stopped || a.spec.held;
  if (filter === 'bad') return ['bad', 'warn'].includes(summary(a)[0]);
  return true;
}

/** @param {StoredApp} a */
export function usageOf(a) {
  let memory = 0,
    cpu = 0;
  for (const id of a.ids) {
    const u = store.usage.get(id);
    if (u) {
      memory += u[0];
      cpu += u[1];
    }
  }
  return [memory, cpu];
}

export function Apps() {
  const s = useStore(200),
    [text, setText] = useState(''),
    [filter, setFilter] = useState(''),
    [project, setProject] = useState(''),
    phone = usePhone();
  const all = sortedApps(),
    projects = [...new Set(all.map((a) => projectOf(a.spec.name)))];
  const shown = all.filter((a) => matches(a, text, filter) && (!project || projectOf(a.spec.name) === project));
  return html`<${Head} title="Apps" sub="The services and databases of all projects.">
      ${
        mayChange() &&
        html`<a class="button" href="/deploy">Deploy a project</a>
          <a class="button primary" href="/create">Create an app</a>`
      }
    <//>
    <div class="row" style="margin-bottom: 14px">
      <input
        class="search"
        type="search"
        aria-label="Search apps"
        placeholder="Name, image or address"
        value=${text}
        onInput=${(e) => setText(e.target.value)}
      />
      ${
        (projects.length > 1 || project) &&
        html`<select
          style="width: auto"
          aria-label="Project"
          value=${project}
          onChange=${(e) => setProject(e.target.value)}
        >
          <option value="">All projects</option>
          ${projects.map((p) => html`<option value=${p}>${p}</option>`)}
        </select>`
      }
      <div class="row" role="group" aria-label="Show">
        ${filters.map(
          ([k, word]) =>
            html`<button
              class=${filter === k ? 'primary' : ''}
              aria-pressed=${filter === k}
              onClick=${() => setFilter(k)}
            >
              ${word}
            </button>`,
        )}
      </div>
    </div>
    ${
      !s.complete
        ? html`<p class="muted">Loading…</p>`
        : !all.length
          ? html`<${Empty} icon="Boxes" title="No apps yet">
              <p>An app runs a container image. To try one, use <code>lattice/hello</code>.</p>
              ${mayChange() && html`<a class="button" href="/create">Create an app</a>`}
            <//>`
          : !shown.length
            ? html`<${Empty} icon="Search" title="No matching apps">
                <button
                  onClick=${() => {
                    setText('');
                    setFilter('');
                    setProject('');
                  }}
                >
                  Show all
                </button>
              <//>`
            : html`<div class="card" role="table" aria-label="Apps" aria-rowcount=${shown.length}>
                <div role="rowgroup">
                  <div class="vhead g-apps" role="row">
                    <span role="columnheader">App</span>
                    <span role="columnheader">State</span>
                    <span class="mid" role="columnheader">Address</span>
                    <span class="wide" role="columnheader">CPU</span>
                    <span class="wide" role="columnheader">Memory</span>
                    <span class="mid right" role="columnheader">Instances</span>
                  </div>
                </div>
                <${Rows}
                  rows=${shown}
                  height=${phone ? 56 : 50}
                  class="g-apps"
                  row=${(a, o) => html`<${Row} key=${a.spec.name} a=${a} o=${o} />`}
                />
              </div>`
    }`;
}

/** @param {Props<{ a: StoredApp }>} props */
function Row({ a, o }) {
  const { spec } = a,
    [memory, cpu] = usageOf(a),
    trend = store.trend.apps.get(spec.name) ?? [],
    url = spec.urls[0];
  return html`<div role="row" ...${o}>
    <span role="cell">
      <a class="appname" href=${'/apps/' + spec.name}>
        <span class="chip" style=${{ '--c': colour(spec.name) }}></span>
        ${spec.name}
      </a>
    </span>
    <span role="cell"><${AppState} a=${a} /></span>
    <span role="cell" class="mid">
      ${
        url
          ? html`<a href=${url} target="_blank" rel="noopener noreferrer">${url.replace(/^https?:\/\//, '')}</a>${
                spec.urls.length > 1 && html` <span class="muted">+${spec.urls.length - 1}</span>`
              }`
          : html`<span class="muted">none</span>`
      }
    </span>
    <span role="cell" class="wide row">
      <${Spark} width=${56} values=${trend.map((p) => p[0])} label=${'CPU ' + percent(cpu)} />
      <span class="small">${percent(cpu)}</span>
    </span>
    <span role="cell" class="wide row">
      <${Spark} width=${48} values=${trend.map((p) => p[1])} label=${'Memory ' + bytes(memory)} />
      <span class="small">${bytes(memory)}</span>
    </span>
    <span role="cell" class="mid right"> ${upCount(a)} of ${spec.stopped || spec.held ? 0 : spec.instances} </span>
  </div>`;
}
