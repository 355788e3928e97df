// The table of volumes, and the page that lists them all.
import { html } from '../lib.js';
import { call, inProject } from '../api.js';
import { projectOf } from '../store.js';
import { usePolled } from '../watched.js';
import { Empty, Failure, Head, Table, ask } from '../ui.js';
import { TypedConfirmation, checkTyped } from '../data-forms.js';
import { isActive, isCurrent, volumePath } from '../volume-lists.js';
import { changeVolumeSettings, failOver } from '../volume-settings.js';
import { mayChange } from '../session.js';
import { KeptData } from '../kept-data.js';
import { restore, undoRestore } from '../restore.js';
import { bytes, count, mib, moment, since, volumeName as name } from '../format.js';

const states = {
  'IN USE': ['ok', 'in use', 'used by an instance'],
  KEPT: ['', 'kept', 'kept until its app runs again or is scaled up'],
  ORPHAN: ['warn', 'orphan', 'not used by any app; a new app with the same name gets it'],
  SPARE: ['warn', 'spare', 'an outdated duplicate; the current one is on another cell'],
  LOST: ['bad', 'lost', 'its directory is missing on the cell'],
  REMOVING: ['', 'removing', 'being deleted by the cell'],
  replaced: ['', 'replaced', 'other data has taken its place; see Kept data for the way back'],
  filling: ['warn', 'being filled', 'an upgrade or a restore is writing to it'],
};

/** @param {API.VolumeStatus} v */
const remove = (v, done) =>
  ask({
    title: `Delete ${name(v)}`,
    action: 'Delete',
    danger: true,
    form: { typed: '' },
    command: `ltc volume remove ${v.id}`,
    effect:
      `The volume is deleted from ${v.cell}, with everything in it` +
      (v.bytes ? ` (${bytes(v.bytes)})` : '') +
      (v.image ? ', its snapshots and its copies.' : '.'),
    body: (f, set) => html`<${TypedConfirmation} f=${f} s=${set} text=${name(v)} />`,
    details: ['SPARE', 'LOST', 'REMOVING'].includes(v.state)
      ? "This can't be undone."
      : 'For up to seven days, you can bring it back under Kept data.',
    run: async (f) => {
      checkTyped(f, name(v));
      await call('DELETE', volumePath(v));
      done();
      return `${name(v)} was deleted.`;
    },
  });

/** @param {{ v: API.VolumeStatus }} props */
function Snapshots({ v }) {
  const own = (v.image?.snapshots ?? []).filter((s) => s.kind !== 'stranded'),
    stranded = v.stranded ?? [];
  if (!v.image && !stranded.length) return html`<span class="muted">${v.away ? 'unknown' : 'converting'}</span>`;
  return html`<details>
    <summary class="nowrap">
      ${count(own.length, 'snapshot')}${stranded.length > 0 && html`, <span class="warn">${stranded.length} stranded</span>`}
    </summary>
    ${v.image && html`<div class="small muted">${bytes(v.image.image_bytes)} on disk, including the volume</div>`}
    ${[...own, ...stranded]
      .reverse()
      .map(
        (s) =>
          html`<div class="small nowrap" title=${moment(s.at)}>
            <code>${s.name}</code> ${s.kind}${'cell' in s && ` on ${s.cell}`}, ${since(s.at)} ago
          </div>`,
      )}
  </details>`;
}

const OLD_COPY_MS = 60000;

/** @param {{ v: API.VolumeStatus }} props */
function Copies({ v }) {
  return html`${v.copy_status?.map((c) => {
      const behind = !c.current_at || Date.now() - Date.parse(c.current_at) > OLD_COPY_MS;
      return html`<div class="nowrap">
          <a href=${'/cells/' + encodeURIComponent(c.cell)}>${c.cell}</a>${' '}
          <span class=${behind ? 'warn' : ''}>${c.current_at ? `(${since(c.current_at)} old)` : '(incomplete)'}</span>
        </div>
        ${c.problem && html`<div class="small warn">${c.problem}</div>`}`;
    })}
    <div class="small muted nowrap">${v.policy?.auto_failover ? 'automatic' : 'manual'} failover</div>`;
}

// Each optional column has a title, a test whether a volume has anything for it, and its content.
const columns = [
  ['Snapshots', (v) => v.policy?.snapshots || v.image || v.stranded, Snapshots],
  ['Copies', (v) => v.policy?.copies || v.copy_status, Copies],
  [
    'Last backup',
    (v) => v.last_backup,
    ({ v }) => html`<span class="nowrap" title=${moment(v.last_backup)}>${since(v.last_backup)} ago</span>`,
  ],
];

// VolumeTable lists volumes with their actions. Set inFork for a fork's volumes, which have no snapshots or copies.
export function VolumeTable({ list, load, inFork }) {
  const may = mayChange(),
    // Columns that no volume uses are left out.
    shown = columns.filter(([, has]) => list.some(has));
  const titles = shown.map(([title]) => title);
  const header = ['Volume', 'State', 'Cell', 'Size', ...titles, may && html`<span class="sr">Actions</span>`];
  return html`<${Table} label="Volumes" stacked columns=${header}>
    ${list
      .slice(0, 500)
      .map((v) => html`<${Row} key=${v.id + v.cell} v=${v} shown=${shown} may=${may} inFork=${inFork} load=${load} />`)}
  <//>`;
}

/** @param {API.VolumeStatus} v */
const conflictText = (v) => `Not updated, because the app has changed them too: ${v.conflicts.join(', ')}`;

/** @param {Props<{ v: API.VolumeStatus }>} props */
function Row({ v, shown, may, inFork, load }) {
  const role = { kept: 'replaced', filling: 'filling' }[v.role];
  const state = role && isCurrent(v) && v.state !== 'LOST' ? role : v.state;
  const [kind, word, means] = states[state] ?? ['', v.state, ''];
  return html`<tr>
    <td>
      <b>${name(v)}</b>${v.problem && html`<div class="small warn">${v.problem}</div>`}
      ${v.conflicts && html`<div class="small warn">${conflictText(v)}</div>`}
      ${v.compose_name?.startsWith('directory ') && html`<div class="small muted">${`made from the ${v.compose_name}`}</div>`}
      ${v.replaced && html`<div class="small muted">${`was ${name(v.replaced.volume)} until ${moment(v.replaced.at)}`}</div>`}
    </td>
    <td><span class="tag ${kind}" title=${means}>${word}</span></td>
    <td>
      <a href=${'/cells/' + encodeURIComponent(v.cell)}>${v.cell}</a>${v.away && html` <span class="bad">down</span>`}
    </td>
    <td class="nowrap" data-label="Size">
      ${v.policy?.size_mb ? `${bytes(v.bytes)} of ${mib(v.policy.size_mb)}` : v.bytes ? bytes(v.bytes) : '–'}
    </td>
    ${shown.map(([title, has, Cell]) => html`<td data-label=${title}>${has(v) ? html`<${Cell} v=${v} />` : '–'}</td>`)}
    ${may && html`<td class="right nowrap actions"><${Actions} v=${v} inFork=${inFork} load=${load} /></td>`}
  </tr>`;
}

/** @param {Props<{ v: API.VolumeStatus }>} props */
function Actions({ v, inFork, load }) {
  const isUnwell = v.away || v.state === 'LOST' || v.problem;
  const canFailOver = isCurrent(v) && isUnwell && v.copy_status?.some((c) => c.current_at);
  const canUndo = v.replaced && v.state === 'ORPHAN';
  const canChange = isActive(v) && !inFork;
  const canRestore = canChange && (v.image || v.last_backup);
  const canDelete = v.state !== 'IN USE' && v.state !== 'REMOVING';
  const button = (text, label, open, kind = 'quiet') =>
    html`<button class=${kind} aria-label=${`${label} ${name(v)}`} onClick=${() => open(v, load)}>${text}</button>`;
  return [
    canFailOver && button('Fail over', 'Fail over', failOver, 'danger'),
    canUndo && button('Undo restore', 'Undo restore with', undoRestore),
    canRestore && button('Restore', 'Restore', restore),
    canChange && button('Settings', 'Settings of', changeVolumeSettings),
    canDelete && button('Delete', 'Delete', remove, 'quiet danger'),
  ];
}

// VolumesOf shows the volumes of one app or cell, if it has any. spec is the app's.
export function VolumesOf({ spec, cell }) {
  const mayUseOthers = !spec || spec.volumes.some((v) => v.shared && v.source.includes('.'));
  const [{ value: list }, load] = usePolled(inProject('/volumes', !mayUseOthers && projectOf(spec.name)));
  const shown = list?.filter((v) => v.apps?.includes(spec?.name) || v.cell === cell);
  if (!shown?.length) return null;
  return html`<h2 class="section">Volumes</h2>
    <${VolumeTable} list=${shown} load=${load} />`;
}

// NoVolumes says how to get a volume.
export const NoVolumes = () =>
  html`<${Empty} title="No volumes yet" icon="HardDrive">
    <p>
      A volume keeps an app's files when its containers are replaced. Add a database, or give a service
      <code>volumes</code> in its Compose file.
    </p>
  <//>`;

export function Volumes() {
  const [{ value: list, error }, load] = usePolled('/volumes');
  return html`<${Head}
      title="Volumes"
      sub=${
        'Data that survives containers, on one cell or with copies on others. ' +
        "An instance has its own volumes, or shares its project's."
      }
    >
      ${mayChange() && html`<button onClick=${() => restore(null, load)}>Restore a backup</button>`}
    <//>
    <${Failure} error=${error} />
    ${!list && !error && html`<p class="muted">Loading…</p>`} ${list?.length === 0 && html`<${NoVolumes} />`}
    ${list?.length > 0 && html`<${VolumeTable} list=${list} load=${load} />`}
    ${list?.length > 500 && html`<p class="muted">The first 500 of ${list.length}.</p>`}
    <${KeptData} volumes=${list} loadVolumes=${load} />`;
}
