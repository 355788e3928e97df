// The dialogs that restore a snapshot or a backup.
import { html, useEffect, useState } from './lib.js';
import { get } from './api.js';
import { Checkbox } from './ui.js';
import { TypedConfirmation, askJob, checkTyped, runJob } from './data-forms.js';
import { isCurrent, newestFirst, snapshotPath, volumeNames as names, volumePath } from './volume-lists.js';
import { bytes, moment, shell, since, volumeName as name } from './format.js';

const SNAPSHOT_DETAILS = 'The current data becomes a snapshot of the kind "replaced".';
const UNDO_DETAILS = 'You can undo this under Volumes.';

// restore offers the snapshots and backups of a volume, or the backups of all volumes if v is null.
export const restore = (v, done) =>
  askJob({
    title: v ? `Restore ${name(v)}` : 'Restore a backup',
    action: 'Restore',
    danger: true,
    form: { typed: '' },
    effect: effectOfChoice,
    body: (f, set) => html`<${Choices} id=${v?.id} f=${f} set=${set} />`,
    command: ({ choice: c, together }) =>
      c?.snapshot
        ? `ltc volume rollback ${shell(name(c.volume))} ${shell(c.snapshot.name)}`
        : c && `ltc volume restore ${[c.backup, ...(together ? c.others : [])].map((b) => shell(b.name)).join(' ')}`,
    details: (f) =>
      f.choice?.snapshot ? SNAPSHOT_DETAILS : f.choice?.volume && isKept(f.choice.volume) && UNDO_DETAILS,
    run,
    done,
  });

// rollBack offers to roll volumes back to a snapshot that they all have.
export const rollBack = ({ snapshot, volumes }, done) =>
  askJob({
    title: `Roll back to ${moment(snapshot.at)}?`,
    action: 'Roll back',
    danger: true,
    command: `ltc volume rollback ${volumes.map(name).join(' ')} ${shell(snapshot.name)}`,
    effect: snapshotEffect(snapshot, volumes),
    details: SNAPSHOT_DETAILS,
    run: () => runRollback(snapshot, volumes),
    done,
  });

// restoreTogether offers to restore backups of a project's volumes that were made at one moment.
export function restoreTogether(project, backups, done) {
  const chosen = (f) => backups.filter((b) => f[b.name]);
  askJob({
    title: `Restore the backup of ${moment(backups[0].at)}?`,
    action: 'Restore',
    danger: true,
    form: { typed: '', ...Object.fromEntries(backups.map((b) => [b.name, true])) },
    command: (f) => chosen(f).length > 0 && ['ltc volume restore', ...chosen(f).map((b) => shell(b.name))].join(' '),
    effect: `The data goes back by ${since(backups[0].at)}, and the apps that use it restart; the replaced volumes are kept.`,
    body: (f, set) =>
      html`<fieldset class="choices">
          <legend>Volumes</legend>
          ${backups.map((b) => html`<${Checkbox} f=${f} s=${set} name=${b.name} label=${name(b.volume)} />`)}
        </fieldset>
        <${TypedConfirmation} f=${f} s=${set} text=${project} />`,
    details: UNDO_DETAILS,
    run: (f, report) => {
      if (!chosen(f).length) throw new Error('Choose what to restore.');
      checkTyped(f, project);
      return runRestore(chosen(f), {}, report);
    },
    done,
  });
}

// undoRestore offers to put a volume that a restore has replaced back in its place, with the others of that restore.
export const undoRestore = (v, done) =>
  askJob({
    title: `Undo the restore of ${name(v.replaced.volume)}`,
    action: 'Undo restore',
    command: `ltc volume restore --undo ${shell(name(v))}`,
    effect: `The data goes back to ${moment(v.replaced.at)}, and the apps that use it restart; the current data is kept.`,
    details: 'This includes the volumes that were restored together with this one.',
    run: async () => {
      const all = await get('/volumes');
      const others = all.filter((o) => o.replaced?.at === v.replaced.at && o.id !== v.id && o.state === 'ORPHAN');
      await runJob(`${volumePath(v)}/undo-restore`, { with: others.map((o) => o.id) }, 'cell');
      return `Undid the restore of ${names([v, ...others].map((o) => o.replaced.volume))}.`;
    },
    done,
  });

function run(f, report) {
  const { choice, together } = f;
  if (!choice) throw new Error('Choose what to restore.');
  if (choice.snapshot) return runRollback(choice.snapshot, [choice.volume]);

  if (choice.volume) checkTyped(f, name(choice.volume));
  // With only_lost, the brain refuses to replace a volume that has appeared since the dialog said that there is none.
  return runRestore([choice.backup, ...(together ? choice.others : [])], { only_lost: !choice.volume }, report);
}

async function runRollback(snapshot, [first, ...others]) {
  const set = await runJob(`${snapshotPath(first, snapshot)}/rollback`, { with: others.map((v) => v.id) }, 'volumes');
  return `Rolled back ${set.volumes.join(', ')}.`;
}

async function runRestore(backups, options, report) {
  const [first, ...others] = backups.map((b) => b.name);
  const request = { ...options, with: others };
  const result = await runJob(`/volume-backups/${encodeURIComponent(first)}/restore`, request, 'cell', report);
  return `Restored ${names(backups.map((b) => b.volume))} on ${result.cell}.`;
}

// choicesOf returns what can be restored, newest first, each with the volume that it replaces and those that are used with that.
function choicesOf(id, volumes, backups) {
  volumes = volumes.filter(isCurrent);
  backups = backups.filter((b) => b.volume?.name && !b.problem).sort(newestFirst);
  const own = volumes.find((v) => v.id === id),
    groupOf = (v) => volumes.filter((o) => v?.group && o.group === v.group && o !== v),
    snapshots = (own?.image?.snapshots ?? []).filter((s) => s.kind !== 'stranded').sort(newestFirst);
  return {
    snapshots: snapshots.map((snapshot) => ({
      snapshot,
      volume: own,
      group: groupOf(own).filter((v) => v.image?.snapshots?.some((s) => s.name === snapshot.name)),
      label: `${moment(snapshot.at)}, ${snapshot.kind}${snapshot.revision ? ` (before the change to revision ${snapshot.revision})` : ''}`,
    })),
    backups: backups
      .filter((b) => !id || (own && name(b.volume) === name(own)))
      .slice(0, 500)
      .map((backup) => {
        const volume = volumes.find((v) => name(v) === name(backup.volume)),
          others = backups.filter((b) => b.at === backup.at && groupOf(volume).some((v) => name(v) === name(b.volume))),
          group = groupOf(volume).filter((v) => others.some((b) => name(b.volume) === name(v))),
          label = [!id && name(backup.volume), moment(backup.at), backup.bytes && bytes(backup.bytes)]
            .filter(Boolean)
            .join(', ');
        return { backup, volume, others, group, label };
      }),
  };
}

function Choices({ id, f, set }) {
  const [all, setAll] = useState(null);
  useEffect(() => {
    (async () => {
      // Snapshots must not wait for the backups' server, which may be down.
      const volumes = await get('/volumes');
      setAll({ ...choicesOf(id, volumes, []), backups: null });
      const { backups } = choicesOf(id, volumes, await get('/volume-backups'));
      setAll((old) => ({ ...old, backups }));
    })().catch((e) => setAll((old) => ({ ...old, error: e.message })));
  }, []);
  const choose = (c) => (set('choice', c), set('typed', ''), set('together', false));
  const list = (title, choices) =>
    html`<fieldset class="choices" name=${title}>
      <legend>${title}</legend>
      ${!choices?.length && html`<p class="muted">${choices ? 'There are none.' : (all?.error ?? 'Loading…')}</p>`}
      ${choices?.map(
        (c) =>
          html`<label class="field inline">
            <input type="radio" name="choice" required checked=${c === f.choice} onChange=${() => choose(c)} />
            ${c.label}
          </label>`,
      )}
    </fieldset>`;
  const { backup, volume } = f.choice ?? {};
  const isEmpty = all?.backups?.length === 0 && !all.snapshots.length;
  if (isEmpty)
    return html`<p>There is nothing to restore yet. <a href="/backups">Go to Backups</a> to make a backup.</p>`;
  return html`${id && list('Snapshots', all?.snapshots)} ${list('Backups', all?.backups)}
  ${backup && volume && html`<${Replacement} f=${f} set=${set} />`}`;
}

function restarts(volumes) {
  const apps = [...new Set(volumes.flatMap((v) => v.apps ?? []))];
  return apps.length ? `, and restarts ${apps.join(', ')}` : '';
}

// isKept reports whether a restore can keep the volume that it replaces.
const isKept = (volume) => !volume.away && volume.state !== 'LOST';

const snapshotEffect = (snapshot, volumes) =>
  `This rolls ${names(volumes)} back by ${since(snapshot.at)}${restarts(volumes)}; the current data is kept.`;

function effectOfChoice({ choice, together }) {
  if (!choice) return 'Nothing changes until you have chosen what to restore.';

  const { snapshot, backup, volume, group } = choice;
  if (snapshot) return snapshotEffect(snapshot, [volume, ...group]);
  if (!volume) return `This recreates ${name(backup.volume)}, and replaces nothing.`;

  const volumes = [volume, ...(together ? group : [])];
  const kept = isKept(volume) ? '; the current data and its snapshots are kept' : '';
  return `This rolls ${names(volumes)} back by ${since(backup.at)}${restarts(volumes)}${kept}.`;
}

// Replacement has the fields for a backup that replaces a volume.
function Replacement({ f, set }) {
  const { volume, group } = f.choice;
  return html`${
      group.length > 0 &&
      html`<${Checkbox}
        f=${f}
        s=${set}
        name="together"
        label=${`Also restore ${names(group)} from the same moment, so that the data matches`}
      />`
    } <${TypedConfirmation} f=${f} s=${set} text=${name(volume)} />`;
}
