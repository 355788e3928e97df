import { html } from '../lib.js';
import { call } from '../api.js';
import { usePolled } from '../watched.js';
import { Empty, Head, ask } from '../ui.js';
import { projectOf } from '../store.js';
import { mayChange } from '../session.js';
import { restore, undoRestore } from '../restore.js';
import { bytes, count, mib, moment, since, volumeName as name } from '../format.js';

const states = {
  'IN USE': ['ok', 'in use', 'used by an instance'],
  KEPT: ['', 'kept', 'kept until its app runs again or is scaled up'],
  ORPHAN: ['warn', 'orphan', 'not used by any app; a new app with the same name gets it'],
  SPARE: ['warn', 'spare', 'an outdated duplicate; the current one is on another cell'],
  LOST: ['bad', 'lost', 'its directory is missing on the cell'],
  REMOVING: ['', 'removing', 'being deleted by the cell'],
};

const remove = (v, done) =>
  ask({
    title: `Delete ${name(v)}`,
    action: 'Delete permanently',
    danger: true,
    form: { name: '' },
    command: `ltc volume remove ${v.id}`,
    body: (f, set) =>
      html`<p>
          The volume and everything in it is deleted from ${v.cell}${v.bytes ? ` (${bytes(v.bytes)})` : ''}.
          ${v.image && 'So are its snapshots and copies.'}
          ${v.away && 'The cell is down and deletes it when it comes back.'} This can't be undone.
        </p>
        <label class="field">
          Type <b>${name(v)}</b> to confirm
          <input
            required
            autocapitalize="none"
            autocomplete="off"
            value=${f.name}
            onInput=${(e) => set('name', e.target.value)}
          />
        </label>`,
    run: async (f) => {
      if (f.name !== name(v)) throw new Error(`Type ${name(v)} to confirm.`);
      await call('DELETE', '/volumes/' + encodeURIComponent(v.id));
      done();
      return `${name(v)} was deleted.`;
    },
  });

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
            <code>${s.name}</code> ${s.kind}${s.cell && ` on ${s.cell}`}, ${since(s.at)} ago
          </div>`,
      )}
  </details>`;
}

const OLD_COPY_MS = 60000;

function Copies({ v }) {
  return html`${v.copy_status?.map((c) => {
      const behind = !c.current_at || Date.now() - new Date(c.current_at) > OLD_COPY_MS;
      return html`<div class="nowrap">
          <a href=${'/cells/' + encodeURIComponent(c.cell)}>${c.cell}</a>${' '}
          <span class=${behind ? 'warn' : ''}>${c.current_at ? `(${since(c.current_at)} old)` : '(incomplete)'}</span>
        </div>
        ${c.problem && html`<div class="small warn">${c.problem}</div>`}`;
    })}
    <div class="small muted nowrap">${v.policy?.auto_failover ? 'automatic' : 'manual'} failover</div>
    ${v.away && v.copy_status?.some((c) => c.current_at) && html`<code class="small">ltc volume failover ${name(v)}</code>`}`;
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

function Table({ list, load, always = [] }) {
  const may = mayChange(),
    // Columns that no volume uses are left out.
    shown = columns.filter(([title, has]) => always.includes(title) || list.some(has));
  return html`<div class="card scroll" tabindex="0" role="region" aria-label="Volumes">
    <table>
      <thead>
        <tr>
          <th>Volume</th>
          <th>State</th>
          <th>Cell</th>
          <th>Size</th>
          ${shown.map(([title]) => html`<th>${title}</th>`)} ${may && html`<th><span class="sr">Actions</span></th>`}
        </tr>
      </thead>
      <tbody>
        ${list.slice(0, 500).map((v) => html`<${Row} key=${v.id + v.cell} v=${v} shown=${shown} may=${may} load=${load} />`)}
      </tbody>
    </table>
  </div>`;
}

const conflictText = (v) => `Not updated, because the app has changed them too: ${v.conflicts.join(', ')}`;

function Row({ v, shown, may, load }) {
  const [kind, word, means] = states[v.state] ?? ['', v.state, ''];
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
    <td class="nowrap">
      ${v.policy?.size_mb ? `${bytes(v.bytes)} of ${mib(v.policy.size_mb)}` : v.bytes ? bytes(v.bytes) : '–'}
    </td>
    ${shown.map(([, has, Cell]) => html`<td>${has(v) ? html`<${Cell} v=${v} />` : '–'}</td>`)}
    ${
      may &&
      html`<td class="right nowrap">
        ${
          v.replaced &&
          v.state === 'ORPHAN' &&
          html`<button class="quiet" onClick=${() => undoRestore(v, load)}>Undo restore</button>`
        }
        ${
          (v.image || v.last_backup) &&
          v.state !== 'SPARE' &&
          v.state !== 'REMOVING' &&
          html`<button class="quiet" aria-label=${'Restore ' + name(v)} onClick=${() => restore(v, load)}>
            Restore
          </button>`
        }
        ${
          v.state !== 'IN USE' &&
          v.state !== 'REMOVING' &&
          html`<button class="quiet danger" aria-label=${'Delete ' + name(v)} onClick=${() => remove(v, load)}>
            Delete
          </button>`
        }
      </td>`
    }
  </tr>`;
}

// VolumesOf shows the volumes of one app, cell or project, if it has any.
export function VolumesOf({ app, cell, project }) {
  const [{ value: list }, load] = usePolled('/volumes'),
    shown =
      list?.filter((v) => v.apps?.includes(app) || v.cell === cell || (v.project ?? projectOf(v.app)) === project) ??
      [];
  return shown.length
    ? html`<h2 class="section">Volumes</h2>
        <${Table} list=${shown} load=${load} always=${project && ['Copies', 'Last backup']} />`
    : null;
}

// BackupLocation says where backups go, and warns if the earlier ones are missing there.
function BackupLocation() {
  const [{ value: status }] = usePolled('/backup-status');
  if (status?.repositories.some((r) => r.missing_since))
    return html`<p class="note bad" role="alert">
      ${`Backups are missing from ${status.location ?? 'their location'}, so no new ones are made. Check that its disk is mounted.`}
    </p>`;
  return status?.passphrase && status.location
    ? html`<p class="muted" style="overflow-wrap: anywhere">Backups go to ${status.location}.</p>`
    : null;
}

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
    <${BackupLocation} />
    ${error && html`<div class="note bad" role="alert" style="margin-bottom: 14px">${error}</div>`}
    ${
      !list
        ? !error && html`<p class="muted">Loading…</p>`
        : !list.length
          ? html`<${Empty} title="No volumes yet"><code>ltc create redis redis --volume data:/data</code><//>`
          : html`<${Table} list=${list} load=${load} /> ${
                list.length > 500 && html`<p class="muted">The first 500 of ${list.length}.</p>`
              }`
    }`;
}
