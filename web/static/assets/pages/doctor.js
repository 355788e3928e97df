// The findings of 'ltc doctor', worst first.
import { html, useEffect, useState } from '../lib.js';
import { get } from '../api.js';
import { Empty, Failure, Head, Icon, Section, Table } from '../ui.js';
import { Advice, Cause, isCommand } from '../advice.js';
import { session } from '../session.js';
import { clock, count } from '../format.js';

const states = {
  broken: { title: 'Broken', icon: 'CircleX', tone: 'bad' },
  warning: { title: 'Warnings', icon: 'TriangleAlert', tone: 'warn' },
  unknown: { title: "Couldn't be checked", icon: 'Info', tone: 'muted' },
  note: { title: 'Good to know', icon: 'Info', tone: 'muted' },
  ok: { icon: 'CircleCheck', tone: 'ok' },
};

function Finding({ finding: { check, state, says, mend = '' }, done }) {
  const { icon, tone } = states[state];
  return html`<li>
    <span class=${tone}><${Icon} name=${icon} /></span>
    <div>
      <b>${check}</b>
      <${Cause} text=${says} />
      ${mend && html`<${Advice} done=${done} ...${isCommand(mend) ? { command: mend } : { text: mend }} />`}
    </div>
  </li>`;
}

const Findings = ({ list, done }) =>
  html`<ul class="card findings">
    ${list.map((f) => html`<${Finding} finding=${f} done=${done} />`)}
  </ul>`;

/** @param {{ loss: API.MachineLoss }} props */
function Loss({ loss }) {
  const names = (list, note = '') => list && list.join(', ') + note;
  const cell = (...lines) =>
    lines.some(Boolean) ? lines.map((line) => line && html`<div>${line}</div>`) : html`<span class="muted">none</span>`;
  return html`<tr>
    <td><b>${loss.machine}</b></td>
    <td>
      ${cell(
        loss.brain && 'the brain, so no app can move',
        names(loss.stops),
        names(loss.needs_failover, ' (until you fail over)'),
        names(loss.restarts, ' (until restarted elsewhere)'),
      )}
    </td>
    <td class="bad">${cell(names(loss.data), loss.backups && 'the backups themselves')}</td>
  </tr>`;
}

function Losses({ losses }) {
  const isUnprotected = losses.some((loss) => loss.data);
  return html`<${Section}
    title="If a machine died now"
    sub="Data is at risk if it has neither a copy nor a recent backup elsewhere."
    actions=${isUnprotected && html`<a class="button" href="/backups">Backups</a>`}
  >
    <${Table} label="Losses" columns=${['Machine', 'What stops', 'Data at risk']}>
      ${losses.map((loss) => html`<${Loss} loss=${loss} />`)}
    <//>
  <//>`;
}

function Report({ findings, done }) {
  const inState = (state) => findings.filter((f) => f.state === state && !f.loss);
  const troubles = ['broken', 'warning', 'unknown'].filter((state) => inState(state).length > 0);
  const notes = inState('note');
  const losses = findings.flatMap((f) => f.loss ?? []);
  return html`${!troubles.length && html`<${Empty} icon="CircleCheck" title="No problems found" />`}
    ${troubles.map(
      (state) => html`<${Section} title=${states[state].title}><${Findings} list=${inState(state)} done=${done} /><//>`,
    )}
    ${losses.length > 0 && html`<${Losses} losses=${losses} />`}
    ${notes.length > 0 && html`<${Section} title=${states.note.title}><${Findings} list=${notes} done=${done} /><//>`}
    <details class="part passed">
      <summary>${count(inState('ok').length, 'check')} passed</summary>
      <${Findings} list=${inState('ok')} />
    </details>`;
}

/** @typedef {{ findings?: API.Finding[], at?: number, error?: string, busy?: boolean }} Checkup */

export function Doctor() {
  const [{ findings, at, error, busy }, setState] = useState(/** @type {Checkup} */ ({ busy: true }));

  // The checks open connections between all cells, so they only run on request.
  const check = () => {
    setState((old) => ({ ...old, busy: true }));
    get('/doctor/cluster').then(
      (result) => setState({ findings: result, at: Date.now() }),
      (err) => setState((old) => ({ ...old, busy: false, error: err.message })),
    );
  };
  useEffect(check, []);

  const about = `Checks machines, the network, certificates, and ${session.projects ? 'your' : 'all'} apps and data.`;
  return html`<${Head} title="Doctor" sub=${at ? `${about} Last run at ${clock(at)}.` : about}>
      <button disabled=${busy} onClick=${check}>
        <${Icon} name="RefreshCw" />${busy ? 'Checking…' : 'Check again'}
      </button>
    <//>
    <${Failure} error=${error} />
    ${findings && html`<${Report} findings=${findings} done=${check} />`}
    ${!findings && busy && html`<${Empty} icon="Stethoscope" title="Checking the cluster"><p>This takes a few seconds.</p><//>`}`;
}
