import { html } from './lib.js';
import { usePolled } from './watched.js';
import { Advice, Cause } from './advice.js';
import { since } from './format.js';

const INTERVAL = 10000; // milliseconds between two requests
const SHOWN = 10;

// Problems lists the background work that keeps failing, except what one of alerts is about.
export function Problems({ alerts }) {
  const [{ value: all = [] }] = usePolled('/problems', INTERVAL);
  const shown = all.filter((p) => !alerts?.some((a) => a.problem === p.what)).slice(0, SHOWN);
  if (!shown.length) return null;

  return html`<div class="alerts" role="status">
    ${shown.map(
      (p) =>
        html`<div class="note bad">
          <div>
            <b>${p.cell ? 'Cell ' + p.cell : 'Lattice'} ${p.what}</b> (for ${since(p.since)})
            <${Cause} text=${p.error} />
            <${Advice} command=${p.command && 'ltc ' + p.command} text=${p.advice} context=${p} />
          </div>
        </div>`,
    )}
  </div>`;
}
