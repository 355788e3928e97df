// The data that restores, upgrades and the like have replaced, with the commands that bring it back or delete it.
import { html } from './lib.js';
import { inProject } from './api.js';
import { mayChange } from './session.js';
import { Copyable, Failure, Section, Table } from './ui.js';
import { bytes, moment, shell } from './format.js';
import { usePolled } from './watched.js';

const POLL_MS = 30000; // the brain asks each database

const Advice = ({ remedy, label }) =>
  remedy.command
    ? html`<${Copyable} text=${['ltc', ...remedy.command.map(shell)].join(' ')} label=${label} />`
    : html`<div>${remedy.effect}</div>`;

/** @param {{ k: API.KeptData }} props */
const Choices = ({ k }) =>
  html`<details class="small">
    <summary>Get it back, or delete it</summary>
    <div class="stack">
      <span>The way back:</span>
      <${Advice} remedy=${k.way_back} label=${'the way back to ' + k.name} />
      <span>This ${k.delete.effect}:</span>
      <${Advice} remedy=${k.delete} label=${'the command that deletes ' + k.name} />
    </div>
  </details>`;

/** @param {{ k: API.KeptData }} props */
const Row = ({ k }) =>
  html`<tr>
    <td class="wrap">
      <b>${k.name}</b>
      <div class="muted small">
        Left by the ${k.origin === 'version_change' ? 'upgrade, restore or rollback' : k.origin} of
        ${k.from}${k.at && `, ${moment(k.at)}`}${k.image && `, with the data of ${k.image}`}
      </div>
      ${mayChange() && html`<${Choices} k=${k} />`}
    </td>
    <td>${k.bytes ? bytes(k.bytes) : '–'}</td>
  </tr>`;

// KeptData lists the kept data of a project, or of all projects, if there is any.
export function KeptData({ project }) {
  const [{ value: shown = [], error }] = usePolled(inProject('/kept-data', project), POLL_MS);
  if (!shown.length) return html`<${Failure} error=${error} />`;

  return html`<${Section} title="Kept data" sub="No app uses this data any more. It stays until you delete it.">
    <${Table} label="Kept data" columns=${['Data', 'Size']}>
      ${shown.map((k) => html`<${Row} key=${k.from + k.name} k=${k} />`)}
    <//>
  <//>`;
}
