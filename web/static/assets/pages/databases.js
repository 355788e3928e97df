// The databases of a project. A password only reaches the browser on request.
import { html, useState } from '../lib.js';
import { get, inProject } from '../api.js';
import { shortName } from '../store.js';
import { usePolled } from '../watched.js';
import { Copyable, Empty, Failure, Icon, Section, showError } from '../ui.js';
import { mayChange } from '../session.js';
import { bytes, count, moment, shortDigests } from '../format.js';
import { secondsOf, windowsOf, zoneAt } from '../moments.js';
import * as act from '../database-actions.js';

const severities = { ready: 'ok', failing: 'bad', stopped: '' };

export function Databases({ project }) {
  const [{ value, error }, reload] = usePolled(inProject('/services', project), 3000);
  const list = value?.filter((s) => s.server);
  const add = () => act.create(project, reload).catch(showError);
  const addButton = mayChange() && html`<button onClick=${add}><${Icon} name="Plus" />Add a database</button>`;

  return html`<${Section} title="Databases" actions=${list?.length > 0 && addButton}>
    ${!list && html`<${Failure} error=${error} />`}
    ${
      list?.length === 0 &&
      html`<${Empty} title="No databases" icon="Database">
        <p>Lattice can run PostgreSQL, MariaDB, Valkey or Redis, and give your apps the URL.</p>
        ${addButton}
      <//>`
    }
    <div class="stack fit tight">
      ${list?.map((s) => html`<${Database} key=${s.name} service=${s} done=${reload} />`)}
    </div>
  <//>`;
}

function Database({ service, done }) {
  const { name, server } = service;
  const [isOpen, setOpen] = useState(false);
  const [progress, setProgress] = useState({ steps: [], running: false }); // of an upgrade, a restore or a rollback
  const isBusy = Boolean(progress.running) || ['upgrading', 'restoring'].includes(server.state);
  const report = (next) => {
    setProgress(next);
    done();
  };

  return html`<div class="database card pad stack fit tight" aria-busy=${isBusy}>
    <header class="row">
      <a class="appname" href=${'/apps/' + name}><${Icon} name="Database" />${shortName(name)}</a>
      <span class="tag ${severities[server.state] ?? 'warn'}"
        ><span class="dot" aria-hidden="true"></span>${server.state}</span
      >
      <code class="muted wrap">${shortDigests(server.image)}</code>
      ${
        mayChange() &&
        html`<div class="row">
          <button class="quiet" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
            Connect<${Icon} name=${isOpen ? 'ChevronDown' : 'ChevronRight'} />
          </button>
          <button class="quiet" disabled=${isBusy} onClick=${() => act.upgrade(service, report)}>Upgrade</button>
          <button class="quiet" disabled=${isBusy} onClick=${() => act.changePassword(service, report)}>
            New password
          </button>
          <button
            class="quiet danger"
            disabled=${isBusy}
            aria-label=${'Remove ' + shortName(name)}
            onClick=${() => act.remove(service, done)}
          >
            Remove
          </button>
        </div>`
      }
    </header>
    <${Bindings} service=${service} done=${done} />
    ${(server.can_recover || server.recovery) && html`<${Recovery} service=${service} isBusy=${isBusy} report=${report} done=${done} />`}
    ${server.kept && !isBusy && html`<${KeptVersions} service=${service} report=${report} />`}
    <${Progress} ...${progress} />
    ${isOpen && html`<${Connection} service=${service} />`}
  </div>`;
}

function Bindings({ service, done }) {
  const awaited = service.server.awaited ?? [];
  const clients = [...service.used_by, ...awaited];
  const unbindButton = (client) =>
    html`<button
      class="quiet"
      aria-label=${'Unbind ' + shortName(client)}
      onClick=${() => act.unbind(service, client, done)}
    >
      <${Icon} name="X" />
    </button>`;
  return html`<div class="row">
    <span class="muted">${clients.length ? 'Bound to' : 'No app is bound to it yet.'}</span>
    ${clients.map(
      (client) =>
        html`<span class="removable">
          ${shortName(client)}${awaited.includes(client) && ' (not deployed)'}${mayChange() && unbindButton(client)}
        </span>`,
    )}
    ${
      mayChange() &&
      html`<button class="quiet" onClick=${() => act.bind(service, done)}><${Icon} name="Plus" />Bind an app</button>`
    }
  </div>`;
}

function Recovery({ service, isBusy, report, done }) {
  const { recovery } = service.server;
  const short = shortName(service.name);
  const canRestore = windowsOf(recovery?.windows ?? []).length > 0;
  const word = recovery ? 'off' : 'on';
  return html`<div class="row">
      <div class="muted wrap">${recovery ? html`<${Windows} ...${recovery} />` : 'Point-in-time recovery is off.'}</div>
      ${
        mayChange() &&
        html`<div class="row">
          ${
            canRestore &&
            html`<button
              aria-label=${'Restore ' + short}
              disabled=${isBusy}
              onClick=${() => act.restore(service, report)}
            >
              <${Icon} name="History" />Restore…
            </button>`
          }
          <button
            class="quiet"
            aria-label=${`Turn ${word} recovery for ${short}`}
            disabled=${isBusy}
            onClick=${() => act.setRecovery(service, !recovery, done)}
          >
            Turn ${word} recovery
          </button>
        </div>`
      }
    </div>
    ${recovery?.problem && html`<div class="note lines">Lattice ${recovery.problem}</div>`}`;
}

function Windows({ windows, offsite, bytes: size, max_bytes: maxSize }) {
  if (!windows.length) return 'It can be restored once its first base backup is complete.';

  const period = ({ from, until }) => `from ${moment(from)} to ${until ? moment(until) : 'now'}`;
  const whole = (ranges) => period({ from: ranges[0].from, until: ranges.at(-1).until });
  const summary = `Restorable ${whole(windows)} (${zoneAt(secondsOf(windows[0].from))})`;
  return html`${
    windows.length > 1
      ? html`<details>
          <summary>${summary}, except in ${count(windows.length - 1, 'gap')}.</summary>
          <ul>
            ${windows.map((w) => html`<li>${period(w)}</li>`)}
          </ul>
        </details>`
      : html`<div>${summary}.</div>`
  }
  ${offsite && html`<div>The backup location has the history ${whole(offsite)}${offsite.length > 1 && ', with gaps'}.</div>`}
  ${maxSize > 0 && html`<div>The archive takes ${bytes(size)} of at most ${bytes(maxSize)}.</div>`}`;
}

function KeptVersions({ service, report }) {
  const label = 'Roll back ' + shortName(service.name);
  return html`<div class="row">
    <div class="muted wrap">
      ${service.server.kept.map((v) => html`<div>The volume ${v.volume} keeps the data of ${shortDigests(v.image)}.</div>`)}
    </div>
    ${
      mayChange() &&
      html`<button class="quiet" aria-label=${label} onClick=${() => act.rollBack(service, report)}>Roll back</button>`
    }
  </div>`;
}

// Progress keeps the steps after the end, because they can contain warnings about the data.
function Progress({ steps, running, error, outcome }) {
  if (!steps.length) return null;
  const last = running ? 'If you leave, it goes on under Operations.' : `Finished. ${outcome}`;
  return html`<div class="note lines ${error ? 'bad' : 'info'}" role="log">
    ${steps.map((step) => html`<div>${shortDigests(step)}</div>`)}<b>${error ?? last}</b>
  </div>`;
}

function Connection({ service: { name, url_variable } }) {
  const [url, setURL] = useState('');
  const reveal = () =>
    get(act.servicePath(name)).then(({ credentials }) => setURL(String(credentials.uri ?? '')), showError);
  return html`<div class="connection stack fit tight">
    <h3>From an app in this project</h3>
    <div class="row">
      <span>A bound app gets the URL and password in a variable, normally <code>${url_variable}</code>.</span>
      ${!url && html`<button class="quiet" onClick=${reveal}><${Icon} name="Eye" />Show the URL</button>`}
    </div>
    ${url && html`<${Copyable} text=${url} label="the URL" />`}
    <h3>From your computer</h3>
    <span>Open the database's command line, or forward a local port for your own tools.</span>
    <${Copyable} text=${'ltc database shell ' + name} label="the shell command" />
    <${Copyable} text=${'ltc database tunnel ' + name} label="the tunnel command" />
  </div>`;
}
