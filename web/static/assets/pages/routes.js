import { html, useEffect, useState } from '../lib.js';
import { get } from '../api.js';
import { poll } from '../poll.js';
import { store, useStore } from '../store.js';
import { session } from '../session.js';
import { Empty, Head, Rows, Section } from '../ui.js';
import { Spark } from '../chart.js';
import { bytes, count, millis, moment, rate } from '../format.js';
import { ClusterDomain } from './cluster-domain.js';

const ROUTES_POLL_MS = 2000;

// useRoutes polls every few seconds, less often when there are many routes.
function useRoutes() {
  const [all, set] = useState({});
  useEffect(() => {
    const load = async (signal) => {
      try {
        const list = await get('/routes', signal);
        set({ list });
        return Math.max(ROUTES_POLL_MS, list.length);
      } catch (e) {
        if (!signal.aborted) set((old) => ({ ...old, error: e.message }));
      }
    };
    return poll(load, ROUTES_POLL_MS);
  }, []);
  return all;
}

// useCertificates returns the certificates of the routes' hosts, by host. They change rarely.
function useCertificates(routeCount) {
  const [all, set] = useState(new Map());
  useEffect(() => {
    const load = async () => {
      const list = await get('/hosts').catch(() => null); // useRoutes shows errors
      set(new Map(list?.map((h) => [h.host, h.certificate])));
    };
    return poll(load, 15000);
  }, [routeCount]);
  return all;
}

// certificateState returns the severity, a short name and an explanation.
/** @param {API.HostCertificate} certificate */
export function certificateState({ source, expires_at, error }) {
  const until = expires_at && 'Valid until ' + moment(expires_at);
  const kind = Date.parse(expires_at) < Date.now() ? 'bad' : 'ok';
  if (source === 'file') return [kind, 'your own', until];
  if (source === 'acme' && until) return [kind, 'ACME', until];
  if (source === 'acme' && error) return ['bad', 'ACME failed', error];
  if (source === 'acme') return ['warn', 'pending', 'It will be requested from ACME on the first HTTPS visit'];
  if (source === 'lattice') return ['', "Lattice's CA", "Browsers don't trust this CA by default"];
  return ['', 'none', source === 'off' ? 'HTTPS is off' : 'No certificate matches this host'];
}

function Certificate({ of }) {
  const [kind, word, means] = certificateState(of);
  return html`<span class="tag ${kind}" title=${means}>${word}</span>`;
}

const bracketed = (ip) => (ip.includes(':') ? `[${ip}]` : ip);
/** @param {API.RouteStatus} r */
const portRange = (r) => r.external + (r.last_external ? '-' + r.last_external : '');
/** @param {API.RouteStatus} r */
const address = (r) =>
  r.external
    ? `${r.protocol ?? 'tcp'} ${bracketed(r.address ?? '')}:${portRange(r)}${r.host ? ' ' + r.host : ''}`
    : r.host + (r.path ?? '');

// link returns the URL of a route; undefined for TCP and UDP routes, wildcards, and localhost:PORT,
// which is the router's machine.
/** @param {API.RouteStatus} r */
function link(r) {
  if (r.external || r.host.startsWith('*') || r.host.includes(':')) return undefined;
  const { protocol, port } = new URL(session.info.router_url);
  const isOfRoute = (url) => url.replace(/^https?:\/\/([^/:]+)(:\d+)?/, '$1') === address(r);
  const known = store.apps.get(r.apps[0])?.spec?.urls.find(isOfRoute);
  return known ?? `${protocol}//${r.host}${port ? ':' + port : ''}${r.path ?? ''}`;
}

// state summarises the backends of a route.
/** @param {API.RouteStatus} r */
function state(r) {
  const out = r.backends.filter((b) => b.ejected || b.ejected_by?.length).length;
  if (r.problem) return ['bad', 'no port', r.problem];
  if (!r.backends.length) return ['bad', 'no instance', 'no instance is healthy'];
  if (out)
    return [
      'warn',
      `${out} of ${r.backends.length} ejected`,
      r.backends
        .filter((b) => b.ejected || b.ejected_by?.length)
        .map(
          (b) => `${b.app}/${b.index} at ${b.address}${b.ejected_by?.length ? ' by ' + b.ejected_by.join(', ') : ''}`,
        )
        .join('; ') + ": can't connect",
    ];
  return ['ok', count(r.backends.length, 'instance'), ''];
}

export function Routes() {
  return html`<${Head} title="Domains" sub="To give a service its own domain, open its project's Domains tab." />
    <${ClusterDomain} />
    <${Section} title="Routes" sub="The addresses of all apps, with their traffic."><${RouteList} /><//>`;
}

function RouteList() {
  useStore(500);
  const { list, error } = useRoutes(),
    certificates = useCertificates(list?.length),
    [text, setText] = useState('');
  const shown = (list ?? []).filter((r) => (address(r) + ' ' + r.apps.join(' ')).includes(text.toLowerCase()));
  return html`<input
      class="search"
      type="search"
      style="margin-bottom: 14px"
      aria-label="Search routes"
      placeholder="Address or app"
      value=${text}
      onInput=${(e) => setText(e.target.value)}
    />
    ${error && html`<div class="note bad" role="alert">${error}</div>`}
    ${
      !list
        ? !error && html`<p class="muted">Loading…</p>`
        : !shown.length
          ? html`<${Empty} title=${list.length ? 'No matching routes' : 'No routes yet'} icon="Globe"><//>`
          : html`<div class="card" role="table" aria-label="Routes">
              <div role="rowgroup">
                <div class="vhead g-routes" role="row">
                  <span role="columnheader">Address</span>
                  <span role="columnheader">App</span>
                  <span class="mid" role="columnheader">Backends</span>
                  <span class="mid" role="columnheader">Certificate</span>
                  <span class="mid" role="columnheader">Requests</span>
                  <span class="wide" role="columnheader">Latency (95th pct.)</span>
                  <span class="wide" role="columnheader">Open now</span>
                </div>
              </div>
              <${Rows}
                rows=${shown}
                height=${48}
                class="g-routes"
                row=${(r, o) => html`<${Row} key=${address(r)} r=${r} o=${o} certificates=${certificates} />`}
              />
            </div>`
    }`;
}

/** @param {Props<{ r: API.RouteStatus }>} props */
function Row({ r, o, certificates }) {
  const certificate = !r.external && certificates.get(r.host);
  const name = r.apps[0],
    p = store.points.apps[name] ?? [0, 0, 0, 0, 0, 0],
    trend = store.trend.apps.get(name) ?? [];
  const [kind, word, means] = state(r),
    url = link(r),
    tcp = r.connections;
  const open = tcp ? tcp.open : r.backends.reduce((n, b) => n + b.in_flight, 0);
  const total =
    tcp && `${tcp.total} connections, ${tcp.failed} failed, ${bytes(tcp.received)} in, ${bytes(tcp.sent)} out`;
  return html`<div role="row" ...${o}>
    <span role="cell" title=${(r.options ?? []).join(', ')}>
      ${url ? html`<a href=${url} target="_blank" rel="noopener noreferrer">${address(r)}</a>` : address(r)}
    </span>
    <span role="cell"> ${r.apps.map((a, i) => html`${i ? ', ' : ''}<a href=${'/apps/' + a}>${a}</a>`)} </span>
    <span role="cell" class="mid"><span class="tag ${kind}" title=${means}>${word}</span></span>
    <span role="cell" class="mid">${certificate ? html`<${Certificate} of=${certificate} />` : '–'}</span>
    <span role="cell" class="mid row">
      <${Spark} width=${64} values=${trend.map((x) => x[2])} label="Recent requests" />
      <span class="small"> ${rate(p[2])}${p[5] ? html` <span class="bad">${rate(p[5])} errors</span>` : ''} </span>
    </span>
    <span role="cell" class="wide">${p[2] ? millis(p[4]) : '–'}</span>
    <span role="cell" class="wide" title=${total}>${open}</span>
  </div>`;
}
