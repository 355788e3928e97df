// A project: its services, data, logs and deploys.
import { html } from '../lib.js';
import { inProject } from '../api.js';
import { isJob, projectOf, shortName, sortedApps, useStore, upCount } from '../store.js';
import { usePolled } from '../watched.js';
import { AppState, Empty, Head, Link, Table, Tabs, summary } from '../ui.js';
import { LastRelease, ProjectState, Protection, countApps } from '../project-summary.js';
import { Graph } from '../graph.js';
import { Log } from '../log.js';
import { mayBegin, mayChange } from '../session.js';
import { count } from '../format.js';
import { OpenAlerts } from './alerts.js';
import { Databases } from './databases.js';
import { Deploys, OneDeploy } from './deploys.js';
import { Domains } from './domains.js';
import { AboutFork, Forks } from './forks.js';
import { ProjectMetrics } from './metrics.js';
import { ProjectSettings } from './project-settings.js';
import { ProjectSchedules } from './schedules.js';
import { Secrets } from './secrets.js';
import { ProjectVariables } from './variables.js';
import { ProjectData } from './data.js';

const tabs = [
  ['', 'Overview'],
  ['deploys', 'Releases'],
  ['logs', 'Logs'],
  ['metrics', 'Metrics'],
  ['variables', 'Variables'],
  ['domains', 'Domains'],
  ['data', 'Data'],
  ['forks', 'Forks'],
  ['settings', 'Settings'],
];
const MAX_DRAWN = 40, // services; a larger diagram helps nobody
  MAX_LISTED = 300;

export function Project({ name, tab = '', id }) {
  const s = useStore(500),
    apps = sortedApps().filter((a) => projectOf(a.spec.name) === name && !a.spec.origin?.one_off),
    running = apps.reduce((n, a) => n + upCount(a), 0);
  const [{ value: projects }] = usePolled(inProject('/project-summaries', name));
  const project = projects?.[0];
  const isUnknown = s.complete && projects?.length === 0 && !apps.length;
  if (isUnknown && !mayBegin(name))
    return html`<${Head} title=${name} crumb=${html`<a href="/projects">Projects</a>`} />
      <${Empty} title="Project not found">
        <p>It doesn't exist, or you have no access to it.</p>
        <a href="/projects">Your projects</a>
      <//>`;

  return html`<${Head}
      title=${name}
      crumb=${html`<a href="/projects">Projects</a>`}
      sub=${
        s.complete &&
        html`<${ProjectState} apps=${apps} failing=${project?.failing} />
          ${`${countApps(apps)},  ${count(running, 'instance')} running`}`
      }
    >
      ${mayChange() && html`<a class="button primary" href=${'/deploy?project=' + name}>Deploy</a>`}
    <//>
    <${Tabs} base=${'/projects/' + name} tabs=${tabs} current=${tab} />
    ${
      tab === '' &&
      html`<${Summary} project=${project} />
        <${OpenAlerts} project=${name} />
        <${AboutFork} key=${name} project=${name} />
        ${s.complete ? html`<${Services} apps=${apps} />` : html`<p class="muted">Loading…</p>`}
        <${Databases} project=${name} />
        <${ProjectSchedules} project=${name} />
        <${Deploys} project=${name} last=${3} />`
    }
    ${tab === 'variables' && html`<${ProjectVariables} project=${name} /><${Secrets} project=${name} />`}
    ${tab === 'data' && html`<${ProjectData} project=${name} />`}
    ${tab === 'forks' && html`<${Forks} project=${name} />`}
    ${tab === 'settings' && html`<${ProjectSettings} project=${name} apps=${apps} />`}
    ${tab === 'domains' && html`<${Domains} project=${name} apps=${apps} />`}
    ${tab === 'logs' && html`<${Log} path="/logs" name=${name} apps=${apps.map((a) => a.spec.name)} />`}
    ${tab === 'metrics' && html`<${ProjectMetrics} project=${name} apps=${apps.map((a) => a.spec.name)} />`}
    ${tab === 'deploys' && (id ? html`<${OneDeploy} key=${id} id=${id} />` : html`<${Deploys} project=${name} />`)}`;
}

function Summary({ project }) {
  return (
    project && html`<div class="facts"><${LastRelease} project=${project} /><${Protection} project=${project} /></div>`
  );
}

const conditions = { service_healthy: 'healthy', service_completed_successfully: 'completed' };

// dependencies returns what an app needs among apps, as a Map from their names to a remark, which may be empty.
function dependencies({ spec }, apps) {
  const found = new Map(),
    add = (test, remark) => apps.filter((a) => test(a.spec)).forEach((a) => found.set(a.spec.name, remark));
  // A service's stop_before also has indirect dependencies.
  if (!spec.origin?.depends_on) for (const name of spec.stop_before ?? []) add((s) => shortName(s.name) === name, '');
  for (const d of spec.origin?.depends_on ?? [])
    add((s) => s.origin?.service === d.service && s.set === spec.set, conditions[d.condition] ?? '');
  for (const b of spec.services ?? []) add((s) => s.service_template && shortName(s.name) === b.service, 'bound');
  if (spec.network_of) add((s) => shortName(s.name) === spec.network_of, 'its network');
  return found;
}

function Services({ apps }) {
  // Databases and jobs have their own sections.
  const services = apps.filter((a) => !a.spec.service_template && !isJob(a.spec));
  if (!services.length)
    return html`<${Empty} icon="Boxes" title="No services"><p>They appear here after a deploy.</p><//>`;

  const rows = services.slice(0, MAX_LISTED).map((a) => [a, dependencies(a, apps)]),
    related = rows.some(([, needs]) => needs.size);
  const drawn = apps.filter((a) => !isJob(a.spec));
  const needsOf = (a) => [a.spec.name, [...dependencies(a, drawn).keys()]];
  const box = (name) => {
    const [kind, word] = summary(apps.find((a) => a.spec.name === name));
    return {
      href: '/apps/' + name,
      title: `${name}: ${word}`,
      children: html`<span class="dot ${kind || 'muted'}"></span><b>${shortName(name)}</b>`,
    };
  };
  return html`<div class="stack fit">
    ${related && apps.length <= MAX_DRAWN && html`<${Graph} needs=${new Map(drawn.map(needsOf))} box=${box} />`}
    <${Table} label="Services" stacked columns=${['Service', 'State', 'Address', related && 'Depends on', 'Image']}>
      ${rows.map(([a, needs]) => html`<${Service} key=${a.spec.name} a=${a} needs=${related && needs} />`)}
    <//>
    ${services.length > MAX_LISTED && html`<p class="muted">The first ${MAX_LISTED} of ${services.length}.</p>`}
  </div>`;
}

/** @param {Props<{ route: API.PortRoute }>} props */
function Port({ route }) {
  const hint = route.local_by_default ? 'To open it to the network, publish it at 0.0.0.0.' : undefined;
  return html`<div>
    port ${route.external}/${route.protocol ?? 'tcp'}
    ${route.address && html`<span class="muted" title=${hint}> at ${route.address} only</span>`}
  </div>`;
}

/** @param {Props<{ a: StoredApp }>} props */
function Service({ a, needs }) {
  const { spec } = a,
    ports = [...(spec.tcp_routes ?? []), ...(spec.chosen_ports ?? [])].filter((r) => r.external);
  return html`<tr>
    <td><a class="appname" href=${'/apps/' + spec.name}>${shortName(spec.name)}</a></td>
    <td class="nowrap">
      <${AppState} a=${a} /> ${spec.instances > 1 && html`<span class="muted small">×${spec.instances}</span>`}
    </td>
    <td class="nowrap">
      ${spec.urls.map((url) => html`<div><${Link} url=${url} /></div>`)}
      ${ports.map((r) => html`<${Port} route=${r} />`)}
      ${!spec.urls.length && !ports.length && html`<span class="muted">private</span>`}
    </td>
    ${
      needs &&
      html`<td class="nowrap" data-label="Depends on">
        ${[...needs].map(
          ([name, remark]) =>
            html`<div>${shortName(name)} ${remark && html`<span class="muted">(${remark})</span>`}</div>`,
        )}
        ${!needs.size && '–'}
      </td>`
    }
    <td data-label="Image">
      <code class="clip" title=${spec.image}>${spec.origin?.image ?? spec.image}</code><${Follows} spec=${spec} />
    </td>
  </tr>`;
}

// Follows says which tags an app follows, and why a new version isn't deployed.
/** @param {{ spec: API.LiveApp }} props */
function Follows({ spec: { follow, following: { inherited, available, held, skipped, error } = {} } }) {
  const { tags, window, notify } = (follow?.tags ? follow : inherited) ?? {};
  if (!tags || tags === 'off') return null;
  return html`<div class="reason">
      ${[`follows ${tags === 'tag' ? 'its tag' : tags}`, window, notify && 'notify only'].filter(Boolean).join(', ')}
    </div>
    ${available && html`<div class="small warn">New version of ${available.image}${held && ': ' + held}</div>`}
    ${skipped && html`<div class="small muted wrap">${skipped}</div>`}
    ${error && html`<div class="small bad wrap">${error}</div>`}`;
}
