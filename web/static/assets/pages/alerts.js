import { html } from '../lib.js';
import { call, inProject } from '../api.js';
import { usePolled } from '../watched.js';
import { Choice, Empty, Failure, Head, Icon, Section, Table, ask, toast } from '../ui.js';
import { Advice, Cause } from '../advice.js';
import { UnwellServices } from '../explanation.js';
import { Problems } from '../problems.js';
import { isAdmin, mayChange, ownProject } from '../session.js';
import { count, moment, shell, since } from '../format.js';

const SHOWN = 5; // on the first page

const silencedLast = (list = []) => list.toSorted((a, b) => Number(!!a.silenced_until) - Number(!!b.silenced_until));
const mayManage = (x) => (x.project ? mayChange() : isAdmin());

/** @param {API.Alert} a */
const silence = (a, done) =>
  ask({
    title: 'Silence this alert',
    action: 'Silence',
    form: { hours: '2' },
    command: (f) => `ltc alert silence ${shell(a.id)} --for ${f.hours}h${a.project ? ' --project ' + a.project : ''}`,
    effect: 'No message is sent about this alert for a while.',
    body: (f, set) =>
      html`<label class="field">
        Hours
        <input
          type="number"
          required
          min="1"
          max="8000"
          value=${f.hours}
          onInput=${(e) => set('hours', e.target.value)}
        />
      </label>`,
    details: a.summary,
    run: async (f) => {
      await call('POST', '/silences', {
        match: a.id,
        project: a.project,
        until: new Date(Date.now() + f.hours * 3600e3).toJSON(),
      });
      done();
      return `The alert is silenced for ${count(+f.hours, 'hour')}.`;
    },
  });

/** @param {API.Alert} a */
function toneOf(a) {
  if (a.silenced_until || a.rule === 'new-version') return 'info';
  return a.expires ? '' : 'bad';
}

/** @param {Props<{ a: API.Alert }>} props */
function Alert({ a, done }) {
  return html`<div class="note ${toneOf(a)}">
    <div>
      <b>${a.summary}</b>
      ${a.since && html`<span class="nowrap">(${a.expires ? `${since(a.since)} ago` : `for ${since(a.since)}`})</span>`}
      ${a.silenced_until && html` <span class="tag">silenced until ${moment(a.silenced_until)}</span>`}
      <${Cause} text=${a.cause} />
      <${Advice} command=${a.command} text=${a.advice} context=${a} />
    </div>
    ${
      mayManage(a) &&
      !a.silenced_until &&
      html`<button class="quiet" aria-label=${'Silence ' + a.id} onClick=${() => silence(a, done)}>
        <${Icon} name="BellOff" /><span class="hide-s">Silence</span>
      </button>`
    }
  </div>`;
}

// OpenAlerts shows the first few open alerts of a project, or of all projects. What has no alert yet follows:
// the project's unwell services, or the cluster's problems.
export function OpenAlerts({ project }) {
  const [{ value: list }, load] = usePolled(inProject('/alerts', project)),
    all = silencedLast(list);
  return html`${
    all.length > 0 &&
    html`<section class="alerts" aria-label="Open alerts">
      ${all.slice(0, SHOWN).map((a) => html`<${Alert} key=${a.id} a=${a} done=${load} />`)}
      ${all.length > SHOWN && html`<a href="/alerts">${count(all.length - SHOWN, 'more alert')}</a>`}
    </section>`
  }${!project && html`<${Problems} alerts=${list} />`}
  ${project && list && html`<${UnwellServices} project=${project} alerts=${all} />`}`;
}

// The brain recognizes the kind of a receiver by its URL.
const exampleURLs = {
  Webhook: 'https://example.com/any/path',
  'E-mail': 'smtp://USER:PASSWORD@mail.example.com:587?to=you@example.com',
  ntfy: 'https://ntfy.sh/TOPIC',
  Slack: 'https://hooks.slack.com/services/…',
  Discord: 'https://discord.com/api/webhooks/…',
  Telegram: 'https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT',
};

const addReceiver = (done) =>
  ask({
    title: 'Add a receiver',
    action: 'Add',
    form: { kind: 'Webhook', url: '', project: isAdmin() ? '' : (ownProject() ?? 'default') },
    effect: 'From now on, alerts are also sent to this address.',
    body: (f, set) =>
      html`<${Choice}
          f=${f}
          s=${set}
          name="kind"
          label="Send alerts to"
          options=${Object.keys(exampleURLs).map((kind) => [kind, kind])}
        />
        <label class="field">
          URL <span class="hint wrap">Such as <code>${exampleURLs[f.kind]}</code>. It is stored encrypted.</span>
          <input
            name="url"
            required
            autocapitalize="none"
            autocomplete="off"
            value=${f.url}
            onInput=${(e) => set('url', e.target.value)}
          />
        </label>
        <label class="field">
          Project
          ${isAdmin() && html`<span class="hint">Leave it empty for all alerts, including those about machines.</span>`}
          <input
            name="project"
            required=${!isAdmin()}
            autocapitalize="none"
            value=${f.project}
            onInput=${(e) => set('project', e.target.value)}
          />
        </label>`,
    run: async (f) => {
      await call('POST', '/alert-receivers', { url: f.url.trim(), project: f.project.trim() });
      done();
      return 'The receiver was added. Test it to see that messages arrive.';
    },
  });

/** @param {Props<{ r: API.AlertReceiver }>} props */
function Receiver({ r, done }) {
  /** @type {`/alert-receivers/${string}`} */
  const path = `/alert-receivers/${encodeURIComponent(r.name)}`;
  const test = () =>
    call('POST', `${path}/test`).then(
      () => toast(`A test message was sent to ${r.name}.`),
      (e) => toast(e.message),
    );
  const remove = () =>
    ask({
      title: `Remove ${r.name}`,
      action: 'Remove',
      danger: true,
      effect: 'It gets no more messages.',
      run: () => call('DELETE', path).then(done),
    });
  return html`<tr>
    <td><b>${r.name}</b>${r.problem && html`<div class="small bad">${r.problem}</div>`}</td>
    <td class="mono">${r.url}</td>
    <td class="nowrap" data-label="Gets">
      ${r.heartbeat ? 'a heartbeat' : r.project ? `alerts of ${r.project}` : 'all alerts'}
    </td>
    <td class="right nowrap actions">
      ${
        mayManage(r) &&
        html`<button class="quiet" aria-label=${'Test ' + r.name} onClick=${test}>Test</button>
          <button class="quiet danger" aria-label=${'Remove ' + r.name} onClick=${remove}>Remove</button>`
      }
    </td>
  </tr>`;
}

/** @param {Props<{ s: API.Silence }>} props */
function Silence({ s, done }) {
  const end = () => call('DELETE', `/silences/${encodeURIComponent(s.id)}`).then(done, (e) => toast(e.message));
  return html`<tr>
    <td><b>${s.match || 'all alerts'}</b>${s.project && ` in ${s.project}`}</td>
    <td class="nowrap" data-label="Until">${moment(s.until)}</td>
    <td data-label="By">${s.user}${s.reason && ': ' + s.reason}</td>
    <td class="right actions">${mayManage(s) && html`<button class="quiet" onClick=${end}>End</button>`}</td>
  </tr>`;
}

export function Alerts() {
  const [alerts, loadAlerts] = usePolled('/alerts'),
    [silences, loadSilences] = usePolled('/silences'),
    [receivers, loadReceivers] = usePolled('/alert-receivers'),
    load = () => [loadAlerts, loadSilences, loadReceivers].forEach((f) => f()),
    error = alerts.error || silences.error || receivers.error,
    actions = html`<span class="sr">Actions</span>`;
  return html`<${Head} title="Alerts" sub="Problems that need somebody's attention." />
    <section class="alerts" aria-label="Open alerts">
      <${Failure} error=${error} />
      ${
        alerts.value?.length === 0 &&
        html`<${Empty} icon="CircleCheck" title="No open alerts"
          ><p>For a closer look at the cluster, see <a href="/doctor">Doctor</a>.</p><//
        >`
      }
      ${silencedLast(alerts.value).map((a) => html`<${Alert} key=${a.id} a=${a} done=${load} />`)}
    </section>
    ${
      silences.value?.length > 0 &&
      html`<${Section} title="Silences">
        <${Table} label="Silences" stacked columns=${['Alerts', 'Until', 'By', actions]}>
          ${silences.value.map((s) => html`<${Silence} key=${s.id} s=${s} done=${load} />`)}
        <//><//
      >`
    }
    <${Section}
      title="Receivers"
      sub="They get one message when an alert begins, and one when it's over."
      actions=${mayChange() && html`<button onClick=${() => addReceiver(load)}><${Icon} name="Plus" />Add a receiver</button>`}
    >
      ${
        receivers.value?.length > 0 &&
        html`<${Table} label="Receivers" stacked columns=${['Name', 'URL', 'Gets', actions]}>
          ${receivers.value.map((r) => html`<${Receiver} key=${r.name} r=${r} done=${load} />`)}
        <//>`
      }
      ${
        receivers.value?.length === 0 &&
        html`<${Empty} icon="Bell" title="No receivers yet"
          ><p>Get alerts by e-mail, in a chat, on your phone or at a webhook.</p><//
        >`
      }
    <//>`;
}
