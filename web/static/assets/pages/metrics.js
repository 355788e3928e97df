// A project's charts, and its slowest and failing paths in the same time.
import { html, useEffect, useState } from '../lib.js';
import { get, projectPath } from '../api.js';
import { shortName } from '../store.js';
import { Failure, Section, Table } from '../ui.js';
import { UsageCharts, logsOf, periodOf, timesOf } from '../history.js';
import { useView } from '../view.js';
import { count, millis, moment } from '../format.js';

export function ProjectMetrics({ project, apps }) {
  const [view, change] = useView();
  const app = view.get('app') ?? '';
  return html`${
      (apps.length > 1 || app) &&
      html`<div class="logbar">
        <select aria-label="Service" value=${app} onChange=${(e) => change({ app: e.target.value })}>
          <option value="">All services</option>
          ${apps.map((name) => html`<option value=${name}>${shortName(name)}</option>`)}
        </select>
      </div>`
    }
    <${UsageCharts} key=${app} kind=${app ? 'app' : 'project'} name=${app || project} ...${{ view, change }}>
      <${Paths} project=${project} app=${app} period=${periodOf(view)}
    /><//>`;
}

// useSummary returns { summary } or { error }, neither while it loads, and a function that loads it again. It never
// does that by itself, because the brain has to read the access log for it.
/** @returns {[{ summary?: API.RequestSummary, error?: string }, () => void]} */
function useSummary(project, app, period) {
  const [result, set] = useState({});
  const [round, setRound] = useState(0);
  useEffect(() => {
    const ctl = new AbortController();
    const query = new URLSearchParams({ ...timesOf(period), ...(app && { app }) });
    set({});
    get(`${projectPath(project)}/requests?${query}`, ctl.signal).then(
      (summary) => ctl.signal.aborted || set({ summary }),
      (err) => ctl.signal.aborted || set({ error: err.message }),
    );
    return () => ctl.abort();
  }, [project, app, JSON.stringify(period), round]);
  return [result, () => setRound(round + 1)];
}

const duration = (seconds) => millis(seconds * 1000);

// slowRequests is the condition for the slowest 5% of a path's requests. The percentile can be 9% too high.
/** @param {API.PathSummary} path */
const slowRequests = ({ p95 }) => `duration>=${Math.floor((p95 * 1000) / 1.1)}ms`;

function Paths({ project, app, period }) {
  const [{ summary, error }, refresh] = useSummary(project, app, period);
  const when = period.zoomed ? 'in the selected time' : `in the last ${period.range.words}`;
  /** @param {API.PathSummary} p */
  const link = (p, condition) => {
    const where = [`method=${p.method}`, `pattern=${p.pattern}`, condition];
    return html`<td class="path">
      <a href=${logsOf(`/projects/${project}/logs`, period, { app: p.app, source: 'RTR', where })}>
        <code>${p.method} ${p.pattern}</code>
      </a>
      ${' '}<span class="muted small">${shortName(p.app)}</span>
    </td>`;
  };
  const total = summary && `${count(summary.requests, 'request')} ${when}, of which ${summary.failed} failed.`;
  return html`<div class="paths">
    <${Section}
      title="Slowest paths"
      sub=${total ?? (!error && 'Reading the access log…')}
      actions=${html`<button onClick=${refresh}>Refresh</button>`}
    >
      <${Failure} error=${error} />
      ${summary?.partial.length > 0 && html`<div class="note above">${summary.partial.join(' ')}</div>`}
      ${
        summary?.slowest.length > 0 &&
        html`<${Table}
          label="Slowest paths"
          stacked
          columns=${['Path', '95th percentile', 'Median', 'Slowest', 'Requests']}
        >
          ${summary.slowest.map(
            (p) =>
              html`<tr>
                ${link(p, slowRequests(p))}
                <td class="nowrap" data-label="95th percentile">${duration(p.p95)}</td>
                <td class="nowrap" data-label="Median">${duration(p.median)}</td>
                <td class="nowrap" data-label="Slowest">${duration(p.max)}</td>
                <td data-label="Requests">${p.requests}</td>
              </tr>`,
          )}
        <//>`
      }
    <//>
    ${
      summary?.failing.length > 0 &&
      html`<${Section} title="Failing paths" sub="These requests got a status of 500 or higher.">
        <${Table} label="Failing paths" columns=${['Path', 'Failed', 'Last failure']}>
          ${summary.failing.map(
            (p) =>
              html`<tr>
                ${link(p, 'status>=500')}
                <td class="nowrap"><span class="bad">${p.failed}</span> of ${p.requests}</td>
                <td>${p.last_failure_status} at ${moment(p.last_failure)}</td>
              </tr>`,
          )}
        <//>
      <//>`
    }
  </div>`;
}
