import { html } from '../lib.js';
import { app, call } from '../api.js';
import { isJob, store, useStore, instancesOf, projectOf, stateOf, upCount, hasTerminal } from '../store.js';
import { AppState, Empty, Head, Link, Table, Tabs, showError, summary, toast, useTick, wideOnly } from '../ui.js';
import { AppCharts } from '../history.js';
import { AppExplanation } from '../explanation.js';
import { Log } from '../log.js';
import { EventList } from './events.js';
import { Revisions } from './revisions.js';
import { Settings } from './settings.js';
import { VolumesOf } from './volumes.js';
import * as act from '../actions.js';
import { mayChange } from '../session.js';
import { bytes, count, percent, shortDigests, since } from '../format.js';

const tabs = [
  ['', 'Overview'],
  ['logs', 'Logs'],
  ['settings', 'Settings'],
  ['revisions', 'Revisions'],
  ['events', 'Events'],
];

export function App({ name, tab = '' }) {
  const s = useStore(100),
    a = s.apps.get(name);
  useTick(5000);
  if (!a?.spec)
    return s.complete
      ? html`<${Head} title=${name} crumb=${html`<a href="/apps">Apps</a>`} />
          <${Empty} title="App not found"><a href="/apps">All apps</a><//>`
      : html`<p class="muted">Loading…</p>`;
  const { spec } = a;
  return html`<${Head}
      title=${name}
      crumb=${html`<a href="/projects">Projects</a> / <a href=${'/projects/' + projectOf(name)}>${projectOf(name)}</a>`}
      sub=${html`<span class="row">
        <${AppState} a=${a} />
        <span> ${upCount(a)} of ${count(spec.stopped || spec.held ? 0 : spec.instances, 'instance')} </span>
        ${spec.urls.slice(0, 3).map((url) => html`<${Link} url=${url} />`)}
      </span>`}
    >
      ${mayChange() && html`<${Actions} spec=${spec} />`}
    <//>
    <${Rollout} spec=${spec} />
    <${Tabs} base=${'/apps/' + name} tabs=${tabs} current=${tab} />
    ${(tab === '' || !hasRecovered(a)) && html`<${AppExplanation} a=${a} brief=${tab !== ''} />`}
    ${
      tab === '' &&
      html`<${AppCharts} name=${name} /><${Instances} a=${a} />${spec.volumes && html`<${VolumesOf} spec=${spec} />`}`
    }
    ${tab === 'logs' && html`<${Log} path=${app(name) + '/logs'} name=${name} />`}
    ${tab === 'settings' && html`<${Settings} spec=${spec} />`}
    ${tab === 'revisions' && html`<${Revisions} spec=${spec} />`}
    ${tab === 'events' && html`<${EventList} query=${'app=' + encodeURIComponent(name)} />`}`;
}

/** @param {{ spec: API.LiveApp }} props */
function Actions({ spec }) {
  const overview = '/projects/' + projectOf(spec.name);
  const start = () => act.start(spec).then(() => toast(`${spec.name} is starting.`), showError);
  const unpause = () =>
    call('POST', `${app(spec.name)}/orders`, { action: 'unpause' }).then(
      () => toast(`${spec.name} continues.`),
      showError,
    );
  const isDatabase = !!spec.service_template; // its version and its removal need the care of the project's section Databases
  return html`${spec.orders?.pause > 0 && html`<button class="primary" onClick=${unpause}>Unpause</button>`}
  ${isDatabase && html`<a class="button" href=${overview}>Manage the database</a>`}
  ${isJob(spec) && html`<a class="button" href=${overview}>Show its schedule</a>`}
  ${!isDatabase && !isJob(spec) && html`<button onClick=${() => act.scale(spec)}>Scale</button>`}
  ${!spec.stopped && !isJob(spec) && html`<button onClick=${() => act.restart(spec)}>Restart</button>`}
  ${!isDatabase && html`<button onClick=${() => act.update(spec)}>Update image</button>`}
  ${
    spec.stopped
      ? html`<button class="primary" onClick=${start}>Start</button>`
      : html`<button onClick=${() => act.stop(spec)}>Stop</button>`
  }
  ${!isDatabase && html`<button class="danger" onClick=${() => act.remove(spec)}>Remove</button>`}`;
}

// hasRecovered reports whether an app runs again after a failed update, which Rollout already explains.
/** @param {StoredApp} a */
const hasRecovered = (a) => a.spec.rollout?.state === 'FAILED' && summary(a)[0] === 'ok';

// dataNote says what a failed update means for the app's volumes.
/** @param {API.LiveApp} spec */
function dataNote({ name, instances, rollout: { data = {} } }) {
  if (data.guarded && data.pending?.[0] < instances)
    return `If the update has changed its volumes, it waits for "ltc rollback ${name} --restore-data" or "--keep-data".`;
  if (data.unprotected) return 'The update may have changed its data, and there is no snapshot from before it.';
  return data.restored ? `Its volumes were rolled back to the snapshot ${data.snapshot}.` : '';
}

/** @param {{ spec: API.LiveApp }} props */
function Rollout({ spec }) {
  const r = spec.rollout;
  if (!r || r.state === 'DONE') return null;
  const promote = () =>
    call('POST', `${app(spec.name)}/promote`).then(() => toast('The canary is promoted.'), showError);
  const text =
    r.state === 'RUNNING'
      ? `Updating from revision ${r.from} to ${r.to}.`
      : r.state === 'PAUSED'
        ? `One instance runs revision ${r.to}. Promote it to update the others.`
        : `Revision ${r.to} failed, so revision ${r.from} is back${r.reason ? ': ' + r.reason : ''}. ${dataNote(spec)}`;
  return html`<div
    class="note row ${r.state === 'FAILED' ? 'bad' : r.state === 'RUNNING' ? 'info' : ''}"
    style="margin-bottom: 16px"
  >
    <span style="flex: 1">${shortDigests(text)}</span>
    ${
      r.state === 'PAUSED' &&
      mayChange() &&
      html`<button class="primary" onClick=${promote}>Promote</button>
        <button onClick=${() => act.rollback(spec, r.from)}>Roll back</button>`
    }
  </div>`;
}

const words = {
  running: ['ok', 'running'],
  sleeping: ['', 'sleeping'],
  unready: ['warn', 'not ready'],
  unhealthy: ['bad', 'unhealthy'],
  claimed: ['warn', 'starting'],
  crashed: ['bad', 'crashed'],
  unclaimed: ['', 'waiting for a cell'],
  leaving: ['', 'stopping'],
  completed: ['ok', 'completed'],
  failed: ['bad', 'failed'],
  paused: ['warn', 'paused'],
  stopped: ['', 'stopped'],
  created: ['', 'created'],
};

/** @param {{ a: StoredApp }} props */
function Instances({ a }) {
  const list = instancesOf(a),
    may = mayChange();
  const details = ['Memory', 'CPU', 'Crashes', 'Revision'].map(wideOnly);
  const columns = ['Index', 'State', 'Cell', ...details, may && html`<span class="sr">Actions</span>`];
  return html`<h2 class="section">Instances</h2>
    ${
      !list.length
        ? html`<${Empty} title="No instances">
            <p>
              ${
                a.spec.held
                  ? `Its image comes from another registry, and the feature ${a.spec.held} is disabled.`
                  : a.spec.stopped
                    ? 'The app is stopped.'
                    : 'Scale the app up to start some.'
              }
            </p>
          <//>`
        : html`<${Table} label="Instances" stacked columns=${columns}>
            ${list.slice(0, 300).map((i) => html`<${Instance} key=${i.id} i=${i} may=${may} />`)}
          <//>`
    }`;
}

/** @param {Props<{ i: API.LiveInstance }>} props */
function Instance({ i, may }) {
  const state = stateOf(i),
    [kind, word] = words[state === 'unready' && i.health === 'unhealthy' ? i.health : state] ?? ['', i.state],
    u = store.usage.get(i.id) ?? [0, 0, 0];
  const left = i.retry_at ? Math.max(0, Math.round((i.retry_at - Date.now()) / 1000)) : 0;
  return html`<tr data-index=${i.index}>
    <td data-label="Instance">${i.index}</td>
    <td>
      <span class="tag ${kind}"><span class="dot" aria-hidden="true"></span>${word}</span>
      <span class="muted small nowrap">${i.since ? since(i.since) : ''}</span>
      ${
        i.pull?.done
          ? html`<div class="reason">
              pulling the image: ${bytes(i.pull.done)}${i.pull.total ? ' of ' + bytes(i.pull.total) : ''}
            </div>`
          : null
      }
      ${i.sleeping && html`<div class="reason">${i.sleeping}; the next request or connection wakes it</div>`}
      ${i.woken_by && html`<div class="reason">woken by ${i.woken_by}</div>`}
      ${i.reason && html`<div class="reason">${shortDigests(i.reason)}${left > 0 && `, next try in ${left} s`}</div>`}
    </td>
    <td>${i.cell ? html`<a href=${'/cells/' + encodeURIComponent(i.cell)}>${i.cell}</a>` : '–'}</td>
    <td class="hide-s nowrap">
      ${bytes(u[0])}${i.memory_mb ? html` <span class="muted">/ ${i.memory_mb} MiB</span>` : ''}
    </td>
    <td class="hide-s">${percent(u[1])}</td>
    <td class="hide-s">${i.crashes ? html`<span class="bad">${i.crashes}</span>` : 0}</td>
    <td class="hide-s">${i.revision}</td>
    ${
      may &&
      html`<td class="right nowrap actions">
        ${
          hasTerminal(i) &&
          html`<a
            class="button quiet"
            aria-label=${`Terminal in instance ${i.index}`}
            href=${`/apps/${i.app}/terminal/${i.index}`}
          >
            Terminal
          </a>`
        }<button class="quiet" aria-label=${`Replace instance ${i.index}`} onClick=${() => act.replace(i)}>
          Replace
        </button>
      </td>`
    }
  </tr>`;
}
