// Projects with their domains and quotas, and what they use of them.
import { html } from '../lib.js';
import { call } from '../api.js';
import { usePolled } from '../watched.js';
import { Bar, Empty, Failure, Head, Table, ask } from '../ui.js';
import { isAdmin } from '../session.js';
import { bytes, count, shell } from '../format.js';

const memory = (mb) => bytes(mb * 1048576);
const resources = [
  { key: 'memory_mb', flag: 'memory', label: 'Memory', unit: 'MiB', text: memory },
  { key: 'instances', flag: 'instances', label: 'Instances', text: String },
  { key: 'volumes', flag: 'volumes', label: 'Volumes', text: String },
  { key: 'image_mb', flag: 'images', label: 'Images', unit: 'MiB', text: memory },
];
const buildLimits = [
  {
    key: 'build_memory_mb',
    flag: 'build-memory',
    label: 'Memory for each build',
    unit: 'MiB',
    empty: "half of a cell's free memory",
  },
  { key: 'build_disk_mb', flag: 'build-disk', label: 'Disk for each build', unit: 'MiB', empty: '8 GiB' },
];
const noLimit = -1;

/** @param {Props<{ project: API.Project }>} props */
function Usage({ project, resource: { key, label, text } }) {
  const used = project.usage?.[key] ?? 0,
    limit = project.quota?.[key];
  if (limit === undefined) return html`<td class="nowrap" data-label=${label}>${text(used)}</td>`;
  return html`<td class="nowrap" data-label=${label}>
    ${text(used)} of ${text(limit)} ${used > limit && html` <span class="tag">over</span>`}
    <${Bar} value=${limit ? used : 1} of=${limit || 1} label=${`${label} of ${project.name}`} />
  </td>`;
}

// notes returns what the columns don't show.
/** @param {API.Project} project */
function notes(project) {
  const {
    fork,
    quota,
    shared_quota: shared,
    usage,
    networks,
    sleep_after: sleepAfter,
    sleep_mode: sleepMode,
  } = project;
  const limits = resources
    .filter((r) => shared?.[r.key] !== undefined)
    .map((r) => `${r.flag} ${r.text(shared[r.key])}`);
  const unlimited = (quota?.memory_mb ?? shared?.memory_mb) !== undefined && usage?.unlimited;
  return [
    fork && `A ${fork.purpose} of ${fork.parent}, whose usage includes it.`,
    limits.length && `Shares the quota of its cf organization: ${limits.join(', ')}.`,
    quota?.volume_mb !== undefined &&
      `The size limits of its volumes add up to ${memory(usage?.volume_mb ?? 0)} of ${memory(quota.volume_mb)}.`,
    unlimited && `${count(unlimited, 'instance')} without a memory limit, from before the quota.`,
    ...buildLimits.map((r) => project[r.key] && `${r.label}: ${memory(project[r.key])}.`),
    networks && `Shared networks that its apps may join: ${networks.join(', ')}.`,
    sleepAfter &&
      sleepMode !== 'never' &&
      `Its apps sleep after ${sleepAfter.replace(/([hm])(0[ms])+$/, '$1')} without use.`,
  ].filter(Boolean);
}

/** @param {API.Project} project */
function changeQuota(project, load) {
  const fields = [...resources, ...buildLimits];
  const flags = (f) => fields.map((r) => ` --${r.flag} ${f[r.key] === '' ? 'none' : f[r.key]}`).join('');
  const field = (f, set, r) =>
    html`<label class="field">
      ${r.label}
      <span class="hint">${r.unit && r.unit + '; '}empty: ${r.empty ?? 'no limit'}</span>
      <input type="number" min="0" name=${r.key} value=${f[r.key]} onInput=${(e) => set(r.key, e.target.value)} />
    </label>`;
  ask({
    title: `Quota of ${project.name}`,
    action: 'Set',
    form: Object.fromEntries(fields.map((r) => [r.key, project.quota?.[r.key] ?? project[r.key] ?? ''])),
    command: (f) => `ltc project quota ${shell(project.name)}${flags(f)}`,
    effect: 'The quota limits what the project adds, stops forks that no longer fit, and purges such deleted volumes.',
    body: (f, set) => html`${fields.map((r) => field(f, set, r))}`,
    run: async (f) => {
      const quota = Object.fromEntries(fields.map((r) => [r.key, f[r.key] === '' ? noLimit : Number(f[r.key])]));
      await call('PATCH', `/projects/${encodeURIComponent(project.name)}`, { quota });
      load();
    },
  });
}

/** @param {API.Project} project */
function changeDomains(project, load) {
  const had = project.domains ?? [],
    wanted = (f) => f.domains.split(/[\s,]+/).filter(Boolean);
  const added = (f) => wanted(f).filter((d) => !had.includes(d));
  const removed = (f) => had.filter((d) => !wanted(f).includes(d));
  const line = (verb, list) => list.length && `ltc project ${verb} ${[project.name, ...list].map(shell).join(' ')}`;
  ask({
    title: `Domains of ${project.name}`,
    action: 'Save',
    form: { domains: had.join(' ') },
    command: (f) =>
      [line('add-domain', added(f)), line('remove-domain', removed(f))].filter(Boolean).join(' && ') || 'ltc projects',
    effect: "The project's editors can add routes for these domains and all names below them; existing routes stay.",
    body: (f, set) =>
      html`<label class="field">
        Domains <span class="hint">Separated by spaces</span>
        <input
          name="domains"
          autocapitalize="none"
          autocomplete="off"
          spellcheck=${false}
          placeholder="example.com"
          value=${f.domains}
          onInput=${(e) => set('domains', e.target.value)}
        />
      </label>`,
    run: async (f) => {
      const change = { add_domains: added(f), remove_domains: removed(f) };
      await call('PATCH', `/projects/${encodeURIComponent(project.name)}`, change);
      load();
    },
  });
}

/** @param {Props<{ project: API.Project }>} props */
function Row({ project, load }) {
  return html`<tr>
    <td class="main">
      <a class="appname" href=${'/projects/' + project.name}>${project.name}</a
      >${notes(project).map((text) => html`<div class="reason">${text}</div>`)}
    </td>
    ${resources.map((r) => html`<${Usage} project=${project} resource=${r} />`)}
    <td data-label="Domains">${project.domains?.join(', ') ?? '–'}</td>
    ${
      isAdmin() &&
      html`<td class="right actions">
        <button class="quiet" aria-label=${'Domains of ' + project.name} onClick=${() => changeDomains(project, load)}>
          Domains
        </button>
        <button class="quiet" aria-label=${'Quota of ' + project.name} onClick=${() => changeQuota(project, load)}>
          Quota
        </button>
      </td>`
    }
  </tr>`;
}

export function Quotas() {
  const [{ value: projects, error }, load] = usePolled('/projects');
  const columns = [
    'Project',
    ...resources.map((r) => r.label),
    'Domains',
    isAdmin() && html`<span class="sr">Actions</span>`,
  ];
  return html`<${Head} title="Quotas" sub="What each project has reserved, and what its quota allows." />
    <${Failure} error=${error} />
    ${!projects && !error && html`<p class="muted">Loading…</p>`}
    ${
      projects?.length === 0 &&
      html`<${Empty} icon="Gauge" title="No projects yet"><p>A project exists as soon as it has an app.</p><//>`
    }
    ${
      projects?.length > 0 &&
      html`<${Table} label="Quotas" stacked columns=${columns}>
        ${projects.map((p) => html`<${Row} key=${p.name} project=${p} load=${load} />`)}
      <//>`
    }`;
}
