// Says why an app, a task or a cell is unwell, as 'ltc explain' does.
import { html, useEffect, useRef } from './lib.js';
import { app } from './api.js';
import { instancesOf, projectOf, sortedApps, useStore } from './store.js';
import { usePolled } from './watched.js';
import { Icon, summary } from './ui.js';
import { Advice, Cause, Traceback, leadsHere } from './advice.js';
import { clock, count, moment, shortDigests } from './format.js';

const INTERVAL = 30000; // milliseconds between requests while the state stays the same
const SETTLE_TIME = 1500; // milliseconds that a new state must last before it is explained
const STARTUP_TIME = 30000; // milliseconds in which it's normal for an instance not to be ready
const MAX_SERVICES = 3; // explained on a project's page

// useExplanation returns the explanation of the object at path. It asks again soon after the string state changes.
/** @param {`/${'apps' | 'tasks' | 'cells'}/${string}`} path */
function useExplanation(path, state) {
  const [{ value }, reload] = usePolled(`${path}/explanation`, INTERVAL);
  const explained = useRef(state);
  useEffect(() => {
    if (explained.current === state) return;
    explained.current = state;
    const timer = setTimeout(reload, SETTLE_TIME);
    return () => clearTimeout(timer);
  }, [state]);
  return value;
}

function History({ steps }) {
  return html`<details>
    <summary>What happened</summary>
    <ol>
      ${steps.map(
        (step) =>
          html`<li>
            <time class="muted" datetime=${step.at} title=${moment(step.at)}>${clock(step.at)}</time>
            <div class=${step.outcome === 'bad' ? 'bad' : ''}><${Cause} text=${step.text} /></div>
          </li>`,
      )}
    </ol>
  </details>`;
}

// Explanation explains the object at path, which is the same in the API and the dashboard. It shows nothing while the
// object is healthy. With brief, it only shows the cause and a link to the rest.
export function Explanation({ path, state, brief, tone = 'bad' }) {
  const explanation = useExplanation(path, state);
  if (!explanation || explanation.healthy) return null;

  const { status = [], output = [], history = [], suggestions = [] } = explanation;
  const name = path.split('/').at(-1);
  const needsName = brief && !explanation.summary.includes(name);
  const nextSteps = suggestions.filter((s) => !leadsHere(s.command));
  return html`<section class="card explanation" aria-label=${'Diagnosis of ' + name}>
    <header>
      <span class=${tone}><${Icon} name="CircleAlert" /></span>
      <div class="verdict">
        <${Cause} text=${(needsName ? name + ': ' : '') + explanation.summary} />
        ${brief && output.length > 0 && html`<code class="clip">${shortDigests(output.findLast(Boolean) ?? '')}</code>`}
      </div>
      ${brief && html`<a class="button" href=${path}>See why</a>`}
    </header>
    ${
      !brief &&
      html`<ul class="muted">
          ${status.map((line) => html`<li>${shortDigests(line)}</li>`)}
        </ul>
        ${
          output.length > 0 &&
          html`<h2>Last output</h2>
            <${Traceback} text=${output.join('\n')} />`
        }
        ${nextSteps.length > 0 && html`<h2>What to do</h2>`}
        ${nextSteps.map((s) => html`<${Advice} command=${s.command} text=${s.effect} />`)}
        ${history.length > 0 && html`<${History} steps=${history} />`}`
    }
  </section>`;
}

// AppExplanation is Explanation for an app of the store.
export function AppExplanation({ a, brief }) {
  const [kind, word] = summary(a);
  const crashes = instancesOf(a).reduce((sum, i) => sum + (i.crashes ?? 0), 0);
  const state = [word, crashes, a.spec.revision].join();
  const tone = kind === 'bad' || crashes > 0 ? 'bad' : 'warn';
  return html`<${Explanation} path=${app(a.spec.name)} state=${state} brief=${brief} tone=${tone} />`;
}

// CellExplanation is Explanation for a machine. spec is undefined for a former cell, or a brain without a cell.
export const CellExplanation = ({ id, spec }) =>
  html`<${Explanation} path=${'/cells/' + encodeURIComponent(id)} state=${[spec?.state, spec?.draining].join()} />`;

// suspicion ranks how likely an app is to need an explanation. An app in a crash loop runs for a moment now and then.
function suspicion(a) {
  const staysUnready = instancesOf(a).some((i) => i.unready && Date.now() - i.since > STARTUP_TIME);
  if (summary(a)[0] === 'bad' || a.n.unclaimed > 0 || staysUnready) return 2;
  return instancesOf(a).some((i) => i.crashes > 0) ? 1 : 0;
}

// UnwellServices briefly explains a few of a project's apps, except those that one of alerts is about.
export function UnwellServices({ project, alerts }) {
  useStore(1000);
  const hasAlert = (name) => alerts.some((alert) => alert.subject === name && alert.rule !== 'new-version');
  const suspects = sortedApps()
    .filter(({ spec }) => projectOf(spec.name) === project && !spec.origin?.one_off && !hasAlert(spec.name))
    .filter(suspicion);
  const chosen = suspects.toSorted((a, b) => suspicion(b) - suspicion(a)).slice(0, MAX_SERVICES);
  const more = suspects.filter((a) => !chosen.includes(a) && suspicion(a) > 1).length;
  return html`${suspects
    .filter((a) => chosen.includes(a))
    .map((a) => html`<${AppExplanation} key=${a.spec.name} a=${a} brief />`)}
  ${more > 0 && html`<p class="muted">${count(more, 'more service needs', 'more services need')} attention.</p>`}`;
}
