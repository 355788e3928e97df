import { html, useState } from '../lib.js';
import { app, get } from '../api.js';
import { mayChange } from '../session.js';
import { mib, moment } from '../format.js';
import { toast } from '../ui.js';

const target = (c) =>
  `${c.https ? 'https://' : ''}${c.host ?? ''}${c.https || c.host ? ':' : ''}${c.port || 'primary port'}`;
const check = (c) =>
  !c
    ? '–'
    : c.type === 'none'
      ? 'none: healthy while the process is running'
      : c.type === 'command'
        ? `command: ${c.exec?.join(' ') ?? c.command}`
        : c.type === 'http'
          ? `GET ${target(c)}:${c.path}`
          : `${c.port ? 'port ' + c.port : 'the primary port'} accepts connections`;
const readiness = ({ readiness: own, image_check: image }) =>
  !own || own.type === 'image'
    ? image && `HEALTHCHECK of the image: ${check(image)}`
    : own.type === 'none'
      ? `none${image ? ': the HEALTHCHECK of the image is turned off' : ''}`
      : check(own);

export function Settings({ spec }) {
  const [values, set] = useState(null);
  const reveal = () =>
    values
      ? set(null)
      : get(app(spec.name)).then(
          (s) => set(s.app.env ?? {}),
          (e) => toast(e.message),
        );
  const rows = [
    ['Image', html`<code>${spec.image}</code>`],
    ['Command', spec.command ? html`<code>${spec.command.join(' ')}</code>` : "the image's"],
    ['Instances', spec.instances],
    ['Memory', mib(spec.memory_mb)],
    ['Disk', mib(spec.disk_mb)],
    ['CPU weight', spec.cpu_weight],
    ['Ports', spec.ports?.join(', ') ?? "the image's"],
    ['Check', check(spec.check)],
    ['Startup check', spec.startup && check(spec.startup)],
    ['Readiness check', readiness(spec) || undefined],
    ['Start timeout', spec.start_timeout],
    ['Stop grace', spec.stop_grace],
    ['Drain timeout', spec.drain_timeout],
    [
      'Volumes',
      spec.volumes?.map((v) => html`<div><code>${v.source}:${v.path}${v.read_only ? ':ro' : ''}</code></div>`),
    ],
    ['Services', spec.services?.map((s) => html`<div><code>${s.service}</code>${s.name ? ` as ${s.name}` : ''}</div>`)],
    ['Secrets', spec.secrets?.map((s) => html`<div><code>${s.path}</code></div>`)],
    ['Privileged', spec.privileged && 'yes: it has root access to its cell'],
    ['Networks', spec.networks?.join(', ')],
    ['Isolated', spec.isolated && 'yes: it only reaches apps in its networks'],
    ['Password', spec.access?.basic_auth && 'on all routes'],
    ['HTTPS only', spec.access?.redirect_https && 'yes'],
    ['Egress', spec.no_egress && 'none'],
    ['Clients', spec.clients?.join(', ')],
    ['AppArmor profile', spec.apparmor],
    [
      'Routes',
      spec.no_routes
        ? 'none'
        : spec.urls.map((u) => html`<div><a href=${u} target="_blank" rel="noopener noreferrer">${u}</a></div>`),
    ],
    ['Revision', spec.revision],
    ['Created', moment(spec.created_at)],
  ];
  return html`<dl class="card kv">
      ${rows
        .filter(([, v]) => v !== undefined && v !== false)
        .map(
          ([k, v]) =>
            html`<dt>${k}</dt>
              <dd>${v}</dd>`,
        )}
    </dl>
    <div class="section">
      <h2>Environment</h2>
      ${
        spec.env &&
        mayChange() &&
        html`<button class="quiet" aria-pressed=${!!values} onClick=${reveal}>
          ${values ? 'Hide values' : 'Reveal values'}
        </button>`
      }
    </div>
    ${
      spec.env
        ? html`<dl class="card kv mono">
            ${spec.env.map(
              (n) =>
                html`<dt>${n}</dt>
                  <dd>${values ? values[n] : html`<span class="muted" aria-label="hidden">••••••</span>`}</dd>`,
            )}
          </dl>`
        : html`<p class="muted">No variables are set.</p>`
    }`;
}
