// A project at a glance: its state, addresses, last release, and how its data is protected.
import { html } from './lib.js';
import { isJob, projectOf, shortName, sortedApps } from './store.js';
import { Icon, Link, summary } from './ui.js';
import { count, moment, since } from './format.js';

const SHOWN_URLS = 2;

// servicesByProject returns a Map from the names of projects to their apps, without one-off containers.
export const servicesByProject = () =>
  Map.groupBy(
    sortedApps().filter((a) => !a.spec.origin?.one_off),
    (a) => projectOf(a.spec.name),
  );

// countApps describes a project's apps, as in "2 services, 1 database".
export function countApps(apps) {
  const databases = apps.filter((a) => a.spec.service_template).length;
  const services = apps.filter((a) => !a.spec.service_template && !isJob(a.spec)).length;
  const parts = [(services || !databases) && count(services, 'service'), databases && count(databases, 'database')];
  return parts.filter(Boolean).join(', ');
}

// projectState returns the severity and a few words for the worst state among a project's apps.
// failing has the names of those that mostly answer with errors.
function projectState(apps, failing = []) {
  const dependencies = apps.flatMap((a) => a.spec.origin?.depends_on ?? []);
  const isMigration = ({ spec }) =>
    dependencies.some((d) => d.service === spec.origin?.service && d.condition === 'service_completed_successfully');
  const stateOf = (a) => (failing.includes(a.spec.name) ? ['bad', 'requests fail'] : summary(a));
  const states = apps
    .filter((a) => !(a.spec.stopped && isMigration(a)))
    .map((a) => [...stateOf(a), shortName(a.spec.name)]);
  const unwell = states.find(([kind]) => kind === 'bad') ?? states.find(([kind]) => kind === 'warn');
  if (unwell) {
    const [kind, word, name] = unwell;
    return [kind, apps.length > 1 ? `${name}: ${word}` : word];
  }

  const words = new Set(states.map(([, word]) => word));
  if (words.has('running')) return words.has('stopped') ? ['', 'partly stopped'] : ['ok', 'running'];
  return ['', ['sleeping', 'stopped', ...words].find((word) => words.has(word)) ?? 'no services'];
}

export function ProjectState({ apps, failing }) {
  const [kind, words] = projectState(apps, failing);
  return html`<span class="tag ${kind}"><span class="dot" aria-hidden="true"></span>${words}</span>`;
}

export function Addresses({ apps }) {
  const primary = apps.flatMap((a) => a.spec.urls?.slice(0, 1) ?? []);
  const urls = [...new Set([...primary, ...apps.flatMap((a) => a.spec.urls ?? [])])];
  return html`<div class="fact">
    <${Icon} name="Globe" />
    <div>
      ${urls.slice(0, SHOWN_URLS).map((url) => html`<div><${Link} url=${url} /></div>`)}
      ${urls.length > SHOWN_URLS && `and ${urls.length - SHOWN_URLS} more`} ${!urls.length && 'No web address'}
    </div>
  </div>`;
}

// LastRelease takes an element of GET /project-summaries.
export function LastRelease({ project: { name, release } }) {
  if (!release) return html`<div class="fact"><${Icon} name="Rocket" />No release yet</div>`;
  const hasFailed = ['failed', 'interrupted'].includes(release.state);
  const title = release.number ? `Release ${release.number}` : 'Last deploy';
  const commit = release.commit ? ` (${release.commit.slice(0, 7)})` : '';
  const result = release.state === 'succeeded' ? '' : ' ' + release.state;
  return html`<a
    class="fact ${hasFailed ? 'bad' : ''}"
    href=${`/projects/${name}/deploys/${encodeURIComponent(release.id)}`}
    title=${moment(release.created_at)}
  >
    <${Icon} name="Rocket" />${`${title}${commit}${result}, ${since(release.created_at)} ago by ${release.user}`}
  </a>`;
}

// protectionText returns the severity and the words for an api.Protection.
function protectionText({ level, data, last_backup: lastBackup, partial }) {
  const subject = partial ? data : 'Data';
  const backedUp = `backed up ${since(lastBackup)} ago`;
  return {
    unavailable: ['bad', `${subject} is unavailable`],
    none: ['warn', `${subject} has no backup`],
    snapshots: ['warn', `${subject} has snapshots, but no backup`],
    recovery: ['warn', `${subject} has point-in-time recovery, but no backup`],
    'old-backup': ['warn', `${subject} was last ${backedUp}`],
    'local-backup': ['warn', `${subject} was ${backedUp}, to the same machine`],
    copy: ['warn', `${subject} has a copy, but no recent backup`],
    backup: ['ok', `Data was ${backedUp}`],
    full: ['ok', `Data has a copy, and was ${backedUp}`],
    external: ['', 'Data is on a file server'],
    'no-data': ['', 'No stored data'],
  }[level];
}

const shields = { ok: 'ShieldCheck', warn: 'ShieldAlert', bad: 'ShieldAlert', '': 'Shield' };

// Protection takes an element of GET /project-summaries.
export function Protection({ project: { name, parent, protection } }) {
  const [kind, text] = parent ? ['', `A fork of ${parent}`] : protectionText(protection);
  return html`<a class="fact ${kind}" href=${`/projects/${name}/data`}><${Icon} name=${shields[kind]} />${text}</a>`;
}
