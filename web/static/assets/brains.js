// The brains of the cluster, and whether they can still make changes. With a single brain, none of this is shown.
import { html, useEffect, useState } from './lib.js';
import { get } from './api.js';
import { poll } from './poll.js';
import { useStore } from './store.js';
import { Table } from './ui.js';

// Milliseconds between two requests. With several brains, the requests also make the browser notice that its
// connection is dead, after another machine has taken over the floating address.
const INTERVAL = 2000;
const SINGLE_INTERVAL = 30000;
const PATIENCE = 12000; // longer than a brain waits for an election

let known = { all: [], error: '' };
const watchers = new Set();

function useBrains() {
  const [value, set] = useState(known);
  useEffect(() => {
    watchers.add(set);
    set(known);
    return () => watchers.delete(set);
  }, []);
  return value;
}

async function load() {
  let next;
  try {
    next = { all: await get('/brains', AbortSignal.timeout(PATIENCE)), error: '' };
  } catch (err) {
    next = { all: known.all, error: err.message, silent: err.status === 0 };
  }
  if (JSON.stringify(next) === JSON.stringify(known)) return;
  known = next;
  for (const set of watchers) set(known);
}

// risk is app.BrainsAtRisk.
function risk(all) {
  const voters = all.filter((b) => b.role !== 'learner'),
    healthy = voters.filter((b) => b.healthy).length;
  if (healthy > Math.floor(voters.length / 2) + 1) return '';
  if (voters.length === 1) return `Only ${voters[0].name} has a vote, so its failure would stop changes.`;
  return `${healthy} of the ${voters.length} brains that vote are healthy, so one more failure would stop changes.`;
}

// sentence formats a message of the brain, which has commands in backticks.
const sentence = (text) =>
  (text[0].toUpperCase() + text.slice(1) + (/[.?]$/.test(text) ? '' : '.'))
    .split('`')
    .map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));

// BrainsNote is on every page, and keeps the list of brains up to date.
export function BrainsNote() {
  const { all, error, silent } = useBrains(),
    { state } = useStore(500),
    several = all.length > 1;
  useEffect(() => poll(load, several ? INTERVAL : SINGLE_INTERVAL), [several, state]);
  if (!several || (!error && !risk(all))) return null;
  const others = all.filter((b) => b.api !== location.host);
  return html`<div
    class="note ${error ? 'bad' : ''}"
    role="status"
    style="margin-bottom: 16px; overflow-wrap: anywhere"
  >
    ${
      silent
        ? html`<b>This brain isn't responding.</b> The dashboard is also
            at${others.map(
              (b, i) => html`${i ? ',' : ''} <a href=${'https://' + b.api + location.pathname}>${b.name}</a>`,
            )}.`
        : error
          ? html`<b>This page may be out of date.</b> ${sentence(error)}`
          : html`<b>${risk(all)}</b> <a href="/cells">Show the brains</a>`
    }
  </div>`;
}

export function Brains() {
  const { all, error } = useBrains();
  if (all.length < 2) return null;
  const health = (b) =>
    error
      ? html`<span class="tag">unknown</span>`
      : b.healthy
        ? html`<span class="tag ok">healthy</span>`
        : html`<span class="tag bad">not healthy</span> <span class="muted">${b.problem}</span>`;
  return html`<h2 class="section">Brains</h2>
    <${Table} label="Brains" columns=${['Brain', 'Role', 'Health', 'Changes behind', 'API', 'Version']}>
      ${all.map(
        (b) =>
          html`<tr key=${b.name}>
            <td><b>${b.name}</b></td>
            <td>${error ? '–' : b.role === 'learner' ? 'learner, without a vote' : b.role}</td>
            <td>${health(b)}</td>
            <td>${error || (!b.healthy && !b.lag) ? '–' : b.lag}</td>
            <td>${b.api}</td>
            <td>${b.version}</td>
          </tr>`,
      )}
    <//>`;
}
