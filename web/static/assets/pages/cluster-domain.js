// The cluster's domain, the source of its certificates and its proxies, as in 'ltc cluster set'.
import { html } from '../lib.js';
import { call, get } from '../api.js';
import { usePolled } from '../watched.js';
import { Choice, Failure, Field, Section, ask } from '../ui.js';
import { isAdmin, session } from '../session.js';
import { shell } from '../format.js';

const LETS_ENCRYPT = 'https://acme-v02.api.letsencrypt.org/directory';
const RESTART_TIMEOUT = 120000; // milliseconds
const INTERRUPTION = 'Apps keep serving, but running deploys, backups and terminals are interrupted.';
const LOCAL_ONLY = 'Other machines reach neither the dashboard nor the apps.';

const authorityOf = (url) => ({ '': 'off', [LETS_ENCRYPT]: 'letsencrypt' })[url] ?? 'other';

export function ClusterDomain() {
  if (isAdmin()) return html`<${DomainSettings} />`;
  return html`<p class="muted">
    Apps get their default addresses under ${session.info.domain}. Only an admin can change that, or turn on Let's
    Encrypt.
  </p>`;
}

function DomainSettings() {
  const [{ value: settings, error }, reload] = usePolled('/settings', 15000);
  if (!settings) return html`<${Failure} error=${error} />`;

  const url = settings['acme-url'];
  const sources = { off: "Let's Encrypt is off.", letsencrypt: "From Let's Encrypt", other: `From ${url}` };
  const actions = html`<button onClick=${() => changeDomain(settings, reload)}>Change the domain</button>
    <button onClick=${() => changeACME(settings, reload)}>${url ? 'Change HTTPS' : 'Set up HTTPS'}</button>
    <button onClick=${() => changeProxies(settings, reload)}>Change proxies</button>
    <button onClick=${() => changeBind(settings, reload)}>Change who can connect</button>`;
  return html`<${Section} title="Cluster domain" sub="Every app gets its default address here." actions=${actions}>
    <dl class="card kv flush">
      <dt>Domain</dt>
      <dd>${settings.domain}</dd>
      <dt>Router address</dt>
      <dd>${session.info.router_addresses?.join(', ')}</dd>
      <dt>Bound to</dt>
      <dd>${settings.bind} ${session.info.local_only && html`<div class="muted">${LOCAL_ONLY}</div>`}</dd>
      <dt>Certificates</dt>
      <dd>${sources[authorityOf(url)]} ${url && html`<div class="muted">${settings['acme-email']}</div>`}</dd>
      <dt>Trusted proxies</dt>
      <dd>${settings.proxies?.replaceAll(',', ', ') || 'None'}</dd>
    </dl>
  <//>`;
}

// askForSettings is ask for a dialog whose changesOf(form) returns settings by flag.
/** @param {import('../ui.js').Dialog} dialog */
function askForSettings({ changesOf, done, ...dialog }) {
  const flags = (f) => Object.entries(changesOf(f)).map(([name, value]) => `--${name} ${shell(value)}`);
  ask({
    ...dialog,
    action: 'Save',
    command: (f) => 'ltc cluster set ' + flags(f).join(' '),
    run: async (f) => {
      await awaitSettings(await call('PATCH', '/settings', changesOf(f)));
      session.info = await get('/info');
      done();
      return 'The new settings are in force.';
    },
  });
}

// awaitSettings waits until the leader has restarted its work with the wanted settings.
async function awaitSettings(wanted) {
  const deadline = Date.now() + RESTART_TIMEOUT;
  while (Date.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, 500));
    const current = await get('/settings').catch(() => ({})); // it fails during the restart
    if (Object.keys(wanted).every((name) => current[name] === wanted[name])) return;
  }
  throw new Error("The settings are stored, but aren't in force yet. 'ltc doctor' shows what is wrong.");
}

function changeDomain(settings, done) {
  askForSettings({
    title: "Change the cluster's domain",
    form: { domain: settings.domain },
    changesOf: (f) => ({ domain: f.domain.trim() }),
    done,
    effect: 'All apps get default addresses in the new domain, and their old ones stop working immediately.',
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} name="domain" label="Domain" placeholder="apps.example.com" required />
        <div class="wrap">
          Point the DNS name <code>*.${f.domain.trim() || 'DOMAIN'}</code> at
          ${session.info.router_addresses?.join(', ')}, or at your public address if the cluster is behind NAT.
          ${session.info.local_only && 'A domain opens the cluster to the network, unless you have bound it to 127.0.0.1.'}
        </div>`,
    details: INTERRUPTION,
  });
}

/**
 * @param {API.Settings} settings
 * @param {() => void} done
 */
function changeBind(settings, done) {
  askForSettings({
    title: 'Who can connect',
    form: { bind: settings.bind },
    changesOf: (f) => ({ bind: f.bind.trim() }),
    done,
    effect: 'Other machines reach the apps, the dashboard and the API at this address.',
    body: (f, set) =>
      html`<${Field}
        f=${f}
        s=${set}
        name="bind"
        label="Address"
        hint="0.0.0.0 for all addresses, one of this machine's, or 127.0.0.1 to keep other machines out"
        required
      />`,
  });
}

function changeProxies(settings, done) {
  askForSettings({
    title: 'Trusted proxies',
    form: { proxies: settings.proxies ?? '' },
    changesOf: (f) => ({ proxies: f.proxies.trim() }),
    done,
    effect:
      "Routers believe what these say about a visitor's address and about HTTPS, so only list your own tunnel or proxy.",
    body: (f, set) =>
      html`<${Field}
        f=${f}
        s=${set}
        name="proxies"
        label="Proxies"
        hint="Addresses, networks, localhost or cloudflare, separated by commas"
        placeholder="cloudflare, 10.0.0.0/8"
      />`,
    details: INTERRUPTION,
  });
}

function changeACME(settings, done) {
  const url = settings['acme-url'];
  const urlOf = (f) => ({ off: '', letsencrypt: LETS_ENCRYPT, other: f.url.trim() })[f.authority];
  askForSettings({
    title: 'Certificates for HTTPS',
    form: { authority: authorityOf(url || LETS_ENCRYPT), url, email: settings['acme-email'] },
    changesOf: (f) =>
      f.authority === 'off' ? { 'acme-url': '' } : { 'acme-url': urlOf(f), 'acme-email': f.email.trim() },
    done,
    effect: (f) =>
      f.authority === 'off'
        ? 'Lattice no longer gets or renews certificates from an authority.'
        : 'Lattice gets and renews the certificates for your host names from this authority.',
    body: (f, set) =>
      html`<${Choice}
          f=${f}
          s=${set}
          name="authority"
          label="Get certificates from"
          options=${[
            ['letsencrypt', "Let's Encrypt"],
            ['other', 'Another ACME directory'],
            ['off', 'Nowhere: turn ACME off'],
          ]}
        />
        ${f.authority === 'other' && html`<${Field} f=${f} s=${set} name="url" type="url" label="Directory URL" required />`}
        ${
          f.authority !== 'off' &&
          html`<${Field} f=${f} s=${set} name="email" type="email" label="Contact email" />
            <div>
              By saving, you accept the authority's terms of service.
              ${!settings['acme-dns'] && 'It must be able to reach your host names on port 80 or 443.'}
            </div>`
        }`,
    details: INTERRUPTION,
  });
}
