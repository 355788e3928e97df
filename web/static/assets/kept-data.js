// The data that was deleted or replaced, with the ways to bring it back or to delete it for good.
import { html, useEffect } from './lib.js';
import { call, inProject } from './api.js';
import { mayChange } from './session.js';
import { Copyable, Failure, Section, Table, ask } from './ui.js';
import { TypedConfirmation, askJob, checkTyped, runJob } from './data-forms.js';
import { bytes, count, moment, shell } from './format.js';
import { usePolled } from './watched.js';

const POLL_MS = 30000; // the brain asks each database

/** @param {API.Remedy} remedy */
const commandOf = (remedy) => ['ltc', ...remedy.command.map(shell)].join(' ');

const Advice = ({ remedy, label }) =>
  remedy.command ? html`<${Copyable} text=${commandOf(remedy)} label=${label} />` : html`<div>${remedy.effect}</div>`;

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

/**
 * @param {API.KeptData} k
 * @param {() => void} done
 */
function bringBack(k, done) {
  const [id, ...others] = k.volume_ids;
  const details = [
    others.length > 0 && `This includes ${count(others.length, 'other volume')} from the same deletion.`,
    k.fork_of && 'If its fork was removed, that comes back with its own apps, variables and secrets.',
  ];
  askJob({
    title: `Bring back ${k.from}`,
    action: 'Bring back',
    command: commandOf(k.way_back),
    effect: `${k.from} gets its data of ${moment(k.at)}, and the apps that use it restart; any newer data is kept.`,
    details: details.filter(Boolean).join(' '),
    run: async () => {
      const { warning } = await runJob(`/volumes/${encodeURIComponent(id)}/undo-restore`, { with: others }, 'cell');
      return warning ? `${k.from} is back, but ${warning}.` : `${k.from} is back.`;
    },
    done,
  });
}

/**
 * @param {API.KeptData} k
 * @param {() => void} done
 */
const purge = (k, done) =>
  ask({
    title: `Delete the data of ${k.from}`,
    action: 'Delete permanently',
    danger: true,
    form: { typed: '' },
    command: commandOf(k.delete),
    effect: `The data that ${k.from} had until ${moment(k.at)} is deleted permanently.`,
    body: (f, set) => html`<${TypedConfirmation} f=${f} s=${set} text=${k.from} />`,
    run: async (f) => {
      checkTyped(f, k.from);
      await call('DELETE', `/volumes/${encodeURIComponent(k.volume_ids[0])}?purge=true`);
      done();
      return `The data of ${k.from} was deleted.`;
    },
  });

/** @param {{ k: API.KeptData, done: () => void }} props */
const Buttons = ({ k, done }) =>
  html`<div>
    <button aria-label=${'Bring back ' + k.name} onClick=${() => bringBack(k, done)}>Bring back</button>${' '}
    <button aria-label=${'Purge ' + k.name} onClick=${() => purge(k, done)}>Purge</button>
  </div>`;

/** @param {API.KeptData} k */
const keptUntil = (k) =>
  k.expires_at
    ? `Kept until ${moment(k.expires_at)}, if there is room.`
    : "Kept until you purge it, because the restored brain can't tell whether it was brought back.";

/** @param {{ k: API.KeptData, done: () => void }} props */
const Row = ({ k, done }) =>
  html`<tr>
    <td class="wrap">
      <b>${k.name}</b>
      <div class="muted small">
        Left by the ${k.origin === 'version_change' ? 'upgrade, restore or rollback' : k.origin} of
        ${k.from}${k.at && `, ${moment(k.at)}`}${k.image && `, with the data of ${k.image}`}
      </div>
      ${k.fork_of && html`<div class="muted small">It was in a fork of ${k.fork_of}.</div>`}
      ${k.volume_ids && html`<div class="muted small">${keptUntil(k)}</div>`}
      ${mayChange() && html`<${k.volume_ids ? Buttons : Choices} k=${k} done=${done} />`}
    </td>
    <td>${k.bytes ? bytes(k.bytes) : '–'}</td>
  </tr>`;

/**
 * KeptData lists the kept data of a project, or of all projects, if there is any. It's loaded again when the volumes change.
 * @param {{ project?: string, volumes?: API.VolumeStatus[], loadVolumes: () => void }} props
 */
export function KeptData({ project, volumes = [], loadVolumes }) {
  const [{ value: shown = [], error }, load] = usePolled(inProject('/kept-data', project), POLL_MS);
  useEffect(load, [volumes.map((v) => v.id).join()]);
  const done = () => {
    load();
    loadVolumes();
  };
  if (!shown.length) return html`<${Failure} error=${error} />`;

  return html`<${Section} title="Kept data" sub="No app uses this data any more.">
    <${Table} label="Kept data" columns=${['Data', 'Size']}>
      ${shown.map((k) => html`<${Row} key=${k.from + k.name} k=${k} done=${done} />`)}
    <//>
  <//>`;
}
