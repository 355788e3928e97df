// The host names of a project, with the state of their DNS records and certificates.
import { html, useEffect } from '../lib.js';
import { app, call, projectPath } from '../api.js';
import { shortName } from '../store.js';
import { usePolled } from '../watched.js';
import { Checkbox, Choice, Empty, Failure, Field, Icon, Link, Section, Table, ask, toast, warnOnce } from '../ui.js';
import { messagesOf } from '../app-form.js';
import { isAdmin, mayChange } from '../session.js';
import { shell } from '../format.js';
import { certificateState } from './routes.js';

const CHECK_INTERVAL = 15000; // milliseconds

/** @param {API.CheckedHost} entry */
const routeOf = (entry) => entry.host + (entry.path ?? '');

export function Domains({ project, apps }) {
  const [{ value: hosts, error }, reload] = usePolled(`/projects/${project}/hosts`, CHECK_INTERVAL);
  const services = apps.map((a) => a.spec).filter((spec) => !spec.service_template);
  const urls = services.flatMap((spec) => spec.urls).filter((url) => url.startsWith('http'));
  useEffect(reload, [urls.join()]);
  const isChecking = !error && (!hosts || urls.some((url) => !hosts.some((entry) => entry.url === url)));

  const addButton =
    mayChange() &&
    services.length > 0 &&
    html`<button onClick=${() => addDomain(services)}><${Icon} name="Plus" />Add a domain</button>`;
  const hasHosts = hosts?.length > 0;

  return html`<${Section}
      title="Domains"
      sub="The host names of this project's services."
      actions=${hosts?.length !== 0 && addButton}
    >
      <${Failure} error=${error} />
      ${isChecking && html`<p class="muted" role="status">Checking DNS…</p>`}
      ${hasHosts && html`<${Hosts} hosts=${hosts} reload=${reload} />`}
      ${
        hosts?.length === 0 &&
        html`<${Empty} title="No domains" icon="Globe">
          <p>
            ${services.length ? 'No service has a web address.' : 'Deploy a service first, and then give it a domain.'}
          </p>
          ${addButton}
        <//>`
      }
    <//>
    ${hasHosts && html`<${MissingRecords} hosts=${hosts} />`}
    <${AllowedDomains} project=${project} />`;
}

function Hosts({ hosts, reload }) {
  const lacksCertificate = hosts.some((entry) => entry.certificate.source === 'none');
  const actions = mayChange() && html`<span class="sr">Actions</span>`;
  return html`<div class="stack fit tight">
    <${Table} label="Host names" stacked columns=${['Host name', 'Service', 'DNS', 'Certificate', actions]}>
      ${hosts.map((entry) => html`<${Host} key=${entry.app + entry.url} ...${{ entry, hosts, reload }} />`)}
    <//>
    ${
      lacksCertificate &&
      html`<p class="muted small">
        For HTTPS,
        ${isAdmin() ? html`<a href="/routes">turn on Let's Encrypt</a>` : "ask an admin to turn on Let's Encrypt"}.
      </p>`
    }
  </div>`;
}

// dnsState returns the severity, a short name and an explanation.
function dnsState({ state, resolves_to }) {
  const addresses = 'Resolves to ' + resolves_to.join(', ');
  return {
    correct: ['ok', 'points here', addresses],
    elsewhere: ['warn', 'points elsewhere', `${addresses}. That's fine if it's your NAT gateway or proxy.`],
    missing: ['warn', 'no record', 'Create the record below'],
    local: ['', 'local only', "Works on the router's machine"],
    unknown: ['', 'unknown', "The brain couldn't look it up"],
  }[state];
}

function State({ of: [kind, word, explanation] }) {
  return html`<td class="main">
    <span class="tag ${kind}">${word}</span>
    <div class="reason">${explanation}</div>
  </td>`;
}

/** @param {Props<{ entry: API.CheckedHost }>} props */
function Host({ entry, hosts, reload }) {
  const route = routeOf(entry);
  const verb = entry.redirects_to ? 'Stop redirecting' : 'Redirect';
  const hasTarget = hosts.some((other) => other.app === entry.app && other.host !== entry.host && !other.redirects_to);
  const redirect = () => changeRedirect(entry, reload);
  return html`<tr>
    <td class="nowrap">
      ${route.startsWith('*') ? route : html`<${Link} url=${entry.url} />`}
      ${entry.redirects_to && html`<div class="reason">Redirects to ${entry.redirects_to}</div>`}
    </td>
    <td class="nowrap"><a href=${'/apps/' + entry.app}>${shortName(entry.app)}</a></td>
    <${State} of=${dnsState(entry.dns)} />
    <${State} of=${certificateState(entry.certificate)} />
    ${
      mayChange() &&
      html`<td class="right nowrap">
        ${hasTarget && html`<button class="quiet" aria-label=${`${verb} ${route}`} onClick=${redirect}>${verb}</button>`}
        <button class="quiet" aria-label=${'Remove ' + route} onClick=${() => removeDomain(entry.app, route)}>
          <${Icon} name="Trash2" />
        </button>
      </td>`
    }
  </tr>`;
}

function MissingRecords({ hosts }) {
  const records = new Map(hosts.flatMap((entry) => entry.dns.records ?? []).map((r) => [`${r.name} ${r.value}`, r]));
  if (!records.size) return null;
  return html`<${Section}
    title="DNS records to create"
    sub="Add these at your DNS provider. If the cluster is behind NAT, use your public address instead. This page keeps checking."
  >
    <${Table} label="DNS records" columns=${['Name', 'Type', 'Value']}>
      ${[...records].map(
        ([key, { name, type, value }]) =>
          html`<tr key=${key}>
            ${[name, type, value].map((text) => html`<td class="nowrap mono">${text}</td>`)}
          </tr>`,
      )}
    <//>
  <//>`;
}

// changeRoutes updates an app as the flags in values would. warn gets any warnings first, and may throw to cancel.
async function changeRoutes(name, values, warn = toast) {
  const draft = await call('POST', `${app(name)}/form`, { values });
  if (draft.errors) throw new Error(messagesOf(draft.errors));
  if (draft.warnings) warn(draft.warnings.join('\n'));
  await call('PUT', app(name), { app: draft.app });
}

function addDomain(services) {
  const likeliest = services.find((spec) => spec.urls.length) ?? services[0];

  // A new address may lack the password or the allow list of the others, so the user must know before it is public.
  const warn = warnOnce('To add it anyway, choose Add again.');
  ask({
    title: 'Add a domain',
    action: 'Add',
    form: { route: '', service: likeliest.name, redirect: false },
    command: (f) => `ltc domain add ${f.service} ${shell(f.route.trim() || 'HOST')}${f.redirect ? ' --redirect' : ''}`,
    effect: 'The service keeps its other addresses, and later deploys keep this one.',
    body: (f, set) =>
      html`<${Field}
          f=${f}
          s=${set}
          name="route"
          label="Host name"
          hint="It may have a path and the service's port, as in example.com/api:8080"
          placeholder="www.example.com"
          pattern=".*\\S.*"
          required
        />
        <${Choice}
          f=${f}
          s=${set}
          name="service"
          label="Service"
          options=${services.map(({ name }) => [name, shortName(name)])}
        />
        <${Checkbox}
          f=${f}
          s=${set}
          name="redirect"
          label="Redirect to the primary URL"
          hint="For example from www.example.com to example.com"
        />`,
    run: async (f) => {
      await changeRoutes(f.service, { 'add-route': f.route, 'add-redirect': f.redirect ? f.route : '' }, warn);
      return `${f.route.trim()} ${f.redirect ? 'now redirects' : 'is now routed'} to ${shortName(f.service)}.`;
    },
  });
}

/** @param {API.CheckedHost} entry */
function changeRedirect(entry, done) {
  const route = routeOf(entry),
    service = shortName(entry.app),
    begins = !entry.redirects_to;
  ask({
    title: begins ? `Redirect ${route}?` : `Stop redirecting ${route}?`,
    action: begins ? 'Redirect' : 'Stop redirecting',
    command: `ltc domain add ${entry.app} ${shell(route)} --redirect${begins ? '' : '=false'}`,
    effect: begins
      ? `Its visitors are sent to the primary URL of ${service}, with the same path.`
      : `${service} will answer at this address itself, though browsers may remember the redirect.`,
    run: async () => {
      await changeRoutes(entry.app, { [begins ? 'add-redirect' : 'remove-redirect']: route });
      done();
      return `${route} ${begins ? 'now redirects' : 'no longer redirects'}.`;
    },
  });
}

function removeDomain(service, route) {
  ask({
    title: `Remove ${route}?`,
    action: 'Remove',
    danger: true,
    command: `ltc domain remove ${service} ${shell(route)}`,
    effect: `${shortName(service)} will no longer answer at this address.`,
    run: async () => {
      await changeRoutes(service, { 'remove-route': route });
      return `${route} was removed.`;
    },
  });
}

function AllowedDomains({ project }) {
  const [{ value: settings, error }, reload] = usePolled(projectPath(project));
  if (!settings) return html`<${Failure} error=${error} />`;

  const domains = settings.domains ?? [];
  const withdrawButton = (domain) =>
    html`<button class="quiet" aria-label=${'Withdraw ' + domain} onClick=${() => withdraw(project, domain, reload)}>
      <${Icon} name="X" />
    </button>`;
  return html`<${Section}
    title="Allowed domains"
    sub="The project's editors can use these domains and all names below them. Only an admin can allow a domain."
    actions=${isAdmin() && html`<button onClick=${() => allow(project, reload)}>Allow a domain</button>`}
  >
    <div class="card pad row">
      ${domains.map((domain) => html`<span class="removable">${domain}${isAdmin() && withdrawButton(domain)}</span>`)}
      ${!domains.length && html`<span class="muted">None yet, apart from its own names in the cluster's domain.</span>`}
    </div>
  <//>`;
}

function allow(project, done) {
  ask({
    title: `Allow a domain in ${project}`,
    action: 'Allow',
    form: { domain: '' },
    command: (f) => `ltc project add-domain ${project} ${shell(f.domain.trim() || 'DOMAIN')}`,
    effect: "The project's editors can then add host names in this domain.",
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} name="domain" label="Domain" placeholder="example.com" required />`,
    run: async (f) => {
      await call('PATCH', `/projects/${project}`, { add_domains: [f.domain.trim()] });
      done();
      return `The editors of ${project} can now use ${f.domain.trim()}.`;
    },
  });
}

function withdraw(project, domain, done) {
  ask({
    title: `Withdraw ${domain}?`,
    action: 'Withdraw',
    danger: true,
    command: `ltc project remove-domain ${project} ${domain}`,
    effect: 'Editors can no longer add host names in this domain; services keep their existing names.',
    run: async () => {
      await call('PATCH', `/projects/${project}`, { remove_domains: [domain] });
      done();
      return `${domain} was withdrawn.`;
    },
  });
}
