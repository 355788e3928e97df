// Deploys, backups, restores and other long work: what is under way, and how the last ones have ended.
import { html } from '../lib.js';
import { call } from '../api.js';
import { Empty, Failure, Head, Table, ask } from '../ui.js';
import { mayChange } from '../session.js';
import { moment, since } from '../format.js';
import { usePolled } from '../watched.js';

const POLL_MS = 2000;
const MAX_ROWS = 200;

const tones = { waiting: 'warn', running: 'warn', succeeded: 'ok', failed: 'bad', interrupted: 'bad' };

/** @param {API.Operation} o */
const isOpen = (o) => !o.ended_at;
/** @param {API.Operation} o */
const targetOf = (o) => o.subject || o.projects?.join(' and ') || 'the cluster';

/** @param {API.Operation} o */
const cancel = (o, done) =>
  ask({
    title: `Cancel the ${o.kind} of ${targetOf(o)}`,
    action: 'Stop and undo',
    danger: true,
    command: `ltc operation cancel ${o.id}`,
    effect: 'It stops, and undoes what it can; the list then says what it has left.',
    run: async () => {
      await call('POST', `/operations/${o.id}/cancel`);
      done();
      return `The ${o.kind} is being cancelled.`;
    },
  });

const Steps = ({ steps }) =>
  html`<details class="small">
    <summary>Steps</summary>
    <ol>
      ${steps.map((s) => html`<li>${s.text} <time class="muted" datetime=${s.began_at}>${moment(s.began_at)}</time></li>`)}
    </ol>
  </details>`;

/** @param {Props<{ o: API.Operation }>} props */
function Row({ o, reload }) {
  const detail = o.step || o.error;
  return html`<tr>
    <td class="wrap">
      <b>${o.kind}</b> of ${targetOf(o)}
      ${o.release && html` <a class="in-text" href=${`/projects/${o.projects[0]}/deploys/${o.id}`}>release ${o.release}</a>`}
      <div class="muted small">
        ${o.user || 'Lattice'},
        <time datetime=${o.created_at} title=${moment(o.created_at)}>${since(o.created_at)} ago</time>
      </div>
      ${detail && html`<div class="small lines">${detail}</div>`} ${o.steps && html`<${Steps} steps=${o.steps} />`}
    </td>
    <td><span class="tag ${tones[o.state] ?? ''}">${o.state}</span></td>
    <td class="right">
      ${
        isOpen(o) &&
        mayChange() &&
        html`<button
          class="quiet danger"
          aria-label=${`Cancel the ${o.kind} ${o.id}`}
          onClick=${() => cancel(o, reload)}
        >
          Cancel
        </button>`
      }
    </td>
  </tr>`;
}

export function Operations() {
  const [{ value: all, error }, reload] = usePolled('/operations', POLL_MS);
  const shown = all && [...all.filter(isOpen), ...all.filter((o) => !isOpen(o)).slice(0, MAX_ROWS)];
  const columns = ['Operation', 'State', html`<span class="sr">Actions</span>`];

  return html`<${Head}
      title="Operations"
      sub="Deploys, backups and other long work. It goes on if you close the browser."
    />
    <${Failure} error=${error} />
    ${!shown && !error && html`<p class="muted">Loading…</p>`}
    ${shown?.length === 0 && html`<${Empty} icon="Clock" title="No operations yet" />`}
    ${
      shown?.length > 0 &&
      html`<${Table} label="Operations" columns=${columns}>
        ${shown.map((o) => html`<${Row} key=${o.id} o=${o} reload=${reload} />`)}
      <//>`
    }`;
}
