// The dialog that restores a snapshot or a backup.
import { html, useEffect, useState } from './lib.js';
import { complete, get } from './api.js';
import { ask, toast } from './ui.js';
import { bytes, moment, shell, since, volumeName as name } from './format.js';

const newestFirst = (a, b) => Date.parse(b.at) - Date.parse(a.at);
const names = (volumes) => volumes.map(name).join(', ');

// restore offers the snapshots and backups of a volume, or the backups of all volumes if v is null.
export const restore = (v, done) =>
  ask({
    title: v ? `Restore ${name(v)}` : 'Restore a backup',
    action: 'Restore',
    danger: true,
    form: { typed: '' },
    body: (f, set) => html`<${Choices} id=${v?.id} f=${f} set=${set} />`,
    command: ({ choice: c, together }) =>
      c?.snapshot
        ? `ltc volume rollback ${shell(name(c.volume))} ${shell(c.snapshot.name)}`
        : c && `ltc volume restore ${[c.backup, ...(together ? c.others : [])].map((b) => shell(b.name)).join(' ')}`,
    run: (f) =>
      run(f)
        .catch((err) => {
          if (!document.querySelector('dialog[open]')) toast(err.message); // it was closed meanwhile
          throw err;
        })
        .finally(done),
  });

// undoRestore offers to put a volume that a restore has replaced back in its place, with the others of that restore.
export const undoRestore = (v, done) =>
  ask({
    title: `Undo the restore of ${name(v.replaced.volume)}`,
    action: 'Undo restore',
    command: `ltc volume restore --undo ${shell(name(v))}`,
    body: () =>
      html`<p>
        This brings back the data from ${moment(v.replaced.at)}, including in volumes that were restored together with
        this one. Their instances restart, and the current data is kept.
      </p>`,
    run: async () => {
      const others = (await get('/volumes')).filter(
          (o) => o.replaced?.at === v.replaced.at && o.id !== v.id && o.state === 'ORPHAN',
        ),
        result = await complete(`/volumes/${encodeURIComponent(v.id)}/undo-restore`, { with: others.map((o) => o.id) });
      done();
      if (!result?.cell) throw new Error('The connection closed before the result arrived. Check the events.');
      return `Undid the restore of ${names([v, ...others].map((o) => o.replaced.volume))}.`;
    },
  });

async function run({ choice: c, typed, together }) {
  if (!c) throw new Error('Choose what to restore.');
  const unknown = new Error('The connection closed before the result arrived. Check the events before you try again.');
  if (c.snapshot) {
    const path = `/volumes/${encodeURIComponent(c.volume.id)}/snapshots/${encodeURIComponent(c.snapshot.name)}/rollback`,
      set = await complete(path, {});
    if (!set?.volumes) throw unknown;
    return `Rolled back ${set.volumes.join(', ')}.`;
  }
  const volume = name(c.backup.volume),
    others = together ? c.others : [];
  if (c.volume && typed !== volume) throw new Error(`Type ${volume} to confirm.`);
  // With only_lost, the brain refuses to replace a volume that has appeared since the dialog said that there is none.
  const request = { with: others.map((b) => b.name), only_lost: !c.volume },
    result = await complete(`/volume-backups/${encodeURIComponent(c.backup.name)}/restore`, request);
  if (!result?.cell) throw unknown;
  return `Restored ${names([c.backup, ...others].map((b) => b.volume))} on ${result.cell}.`;
}

// choicesOf returns what can be restored, newest first, each with the volume that it replaces and those that are used with that.
function choicesOf(id, volumes, backups) {
  volumes = volumes.filter((v) => v.state !== 'SPARE' && v.state !== 'REMOVING');
  backups = backups.filter((b) => b.volume?.name && !b.problem).sort(newestFirst);
  const own = volumes.find((v) => v.id === id),
    groupOf = (v) => volumes.filter((o) => v?.group && o.group === v.group && o !== v),
    snapshots = (own?.image?.snapshots ?? []).filter((s) => s.kind !== 'stranded').sort(newestFirst);
  return {
    snapshots: snapshots.map((snapshot) => ({
      snapshot,
      volume: own,
      group: groupOf(own).filter((v) => v.image?.snapshots?.some((s) => s.name === snapshot.name)),
      label: `${moment(snapshot.at)}, ${snapshot.kind}${snapshot.revision ? ` (before revision ${snapshot.revision})` : ''}`,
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
  return html`${id && list('Snapshots', all?.snapshots)} ${list('Backups', all?.backups)}
  ${f.choice && html`<${f.choice.snapshot ? SnapshotEffect : BackupEffect} f=${f} set=${set} />`}`;
}

function restarts(volumes) {
  const apps = [...new Set(volumes.flatMap((v) => v.apps ?? []))];
  return apps.length ? ` The instances of ${apps.join(', ')} restart.` : '';
}

function SnapshotEffect({ f }) {
  const { snapshot, volume, group } = f.choice,
    volumes = [volume, ...group],
    effect = `This rolls ${names(volumes)} back by ${since(snapshot.at)}.`,
    kept = 'Nothing is lost: the current data is kept as a snapshot of the kind "replaced".';
  return html`<div class="note info" role="status">${`${effect} ${kept}${restarts(volumes)}`}</div>`;
}

function BackupEffect({ f, set }) {
  const { backup, volume, group } = f.choice;
  if (!volume)
    return html`<div class="note info" role="status">This recreates ${name(backup.volume)}. Nothing is replaced.</div>`;
  const volumes = [volume, ...(f.together ? group : [])],
    kept =
      volume.away || volume.state === 'LOST'
        ? ''
        : ' The current data and its snapshots are kept, so you can undo this under Volumes.';
  return html`${
      group.length > 0 &&
      html`<label class="field inline">
        <input type="checkbox" checked=${f.together} onChange=${(e) => set('together', e.target.checked)} />
        Also restore ${names(group)} from the same moment, so that the data matches
      </label>`
    }
    <div class="note info" role="status">
      ${`This rolls ${names(volumes)} back by ${since(backup.at)}.${kept}`}${restarts(volumes)}
    </div>
    <label class="field">
      <span>Type <b>${name(volume)}</b> to confirm</span>
      <input
        name="typed"
        required
        autocapitalize="none"
        autocomplete="off"
        value=${f.typed}
        onInput=${(e) => set('typed', e.target.value)}
      />
    </label>`;
}
