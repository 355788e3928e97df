// The charts of an app, a project and a cell.
import { html, useEffect, useState } from './lib.js';
import { get } from './api.js';
import { whenVisible } from './poll.js';
import { projectOf, store } from './store.js';
import { Chart, deployText } from './chart.js';
import { bytes, count, mib, millis, percent, rate, since } from './format.js';
import { TimeField, addressOf, useView } from './view.js';

// The values of a point.
export const [CPU, MEMORY, REQUESTS, MEDIAN, P95, ERRORS, DISK] = [0, 1, 2, 3, 4, 5, 6];

const ranges = [
  { id: '1h', label: 'Hour', words: 'hour', seconds: 3600, least: 900 },
  { id: '1d', label: 'Day', words: 'day', seconds: 86400 },
  { id: '7d', label: 'Week', words: 'week', seconds: 7 * 86400 },
  { id: '30d', label: '30 days', words: '30 days', seconds: 30 * 86400 },
];
let chosen = ranges[0]; // stays from page to page

// The brain's clock is the one that counts. Times are in seconds, as uPlot expects.
const present = () => (Date.parse(store.points.at) > 0 ? Date.parse(store.points.at) : Date.now()) / 1000;
const timeText = (seconds) => new Date(seconds * 1000).toJSON();

// periodOf returns the range that a view has chosen, and the part of it that is zoomed in on, if any.
export function periodOf(view) {
  const range = ranges.find((r) => r.id === view.get('last')) ?? chosen;
  const [from, until] = ['since', 'until'].map((key) => Date.parse(view.get(key)) / 1000);
  return { range, zoomed: from < until ? { from, until } : null };
}

// timesOf returns a period as the parameters since and until of a search.
export function timesOf({ range, zoomed }) {
  if (zoomed) return { since: timeText(zoomed.from), until: timeText(zoomed.until) };
  return { since: timeText(Math.floor(present() - range.seconds)) };
}

// historyOf turns the brain's response into what Chart shows.
/** @param {(typeof ranges)[number]} range @param {Partial<API.MetricsSeries>} series */
function historyOf(range, { at, step, points, deploys = [] }) {
  const times = points.map((_, i) => Date.parse(at) / 1000 - (points.length - 1 - i) * step),
    marks = deploys.map((d) => ({ ...d, time: Date.parse(d.at) / 1000 })),
    until = Math.max(present(), times.at(-1) ?? 0, marks.at(-1)?.time ?? 0),
    from = Math.min(until - (range.least ?? range.seconds), times[0] ?? until),
    words = `over the last ${range.words}`;
  return { words, step: step || 10, times, points, deploys: marks, from, until: until + (until - from) / 100 };
}

// useHistory returns the period that a view has chosen of an app, a project or a cell. It reloads after each
// measurement, unless the period is over.
/** @param {'app' | 'project' | 'cell'} kind */
function useHistory(kind, name, view, change) {
  const { range, zoomed } = periodOf(view);
  const finest = zoomed ? (ranges.find((r) => r.seconds >= present() - zoomed.from) ?? ranges.at(-1)) : range;
  const isOver = zoomed?.until < present();
  const [loaded, set] = useState(() => historyOf(range, { points: [] }));
  const [error, setError] = useState('');
  useEffect(() => {
    const ctl = new AbortController();
    whenVisible(ctl.signal)
      .then(() => get(`/history?${kind}=${encodeURIComponent(name)}&range=${finest.id}`, ctl.signal))
      .then(
        (r) => ctl.signal.aborted || (set(historyOf(finest, r)), setError('')),
        (e) => ctl.signal.aborted || setError(e.message),
      );
    return () => ctl.abort();
  }, [kind, name, finest, isOver || store.points.at]);

  // A point stands for a whole step, so a selection grows to include all of it.
  const { step } = loaded;
  const zoom = (from, until) =>
    change({ since: timeText(Math.floor(from / step) * step), until: timeText(Math.ceil(until / step) * step) });
  const zoomOut = () => change({ since: '', until: '' });
  return { ...loaded, ...(zoomed && { ...zoomed, words: 'in the selected time' }), error, zoom, zoomOut };
}

// Period has the buttons that choose the time of the charts. Its children are links that lead on from a selection.
function Period({ history, view, change, children }) {
  const { range, zoomed } = periodOf(view);
  const isSelected = view.has('since') || view.has('until');
  const choose = (r) => {
    chosen = r;
    change({ last: r.id, since: '', until: '' });
  };
  const deploys = history.deploys.filter((d) => !zoomed || (d.time >= zoomed.from && d.time <= zoomed.until));
  const last = deploys.at(-1);
  const time = (label, name) => html`<${TimeField} ...${{ label, name, view, change }} />`;
  return html`<h2 class="sr">Charts ${history.words}</h2>
    <div class="ranges" role="group" aria-label="Time range">
      ${ranges.map(
        (r) =>
          html`<button class="quiet" aria-pressed=${r === range && !isSelected} onClick=${() => choose(r)}>
            ${r.label}
          </button>`,
      )}
      <button
        class="quiet"
        aria-pressed=${isSelected}
        onClick=${() => isSelected || history.zoom(history.from, present())}
      >
        From … to …
      </button>
      <span class="hint">
        ${history.error || (last && `┆ ${count(deploys.length, 'deploy')}, last: ${deployText(last)}, ${since(last.at)} ago`)}
      </span>
    </div>
    <div class="logbar selection">
      ${
        isSelected
          ? html`${time('From', 'since')} ${time('To', 'until')}
              <button onClick=${history.zoomOut}>Zoom out</button>
              ${zoomed ? children : html`<span class="bad small">Choose a start that is before the end.</span>`}`
          : html`<span class="hint"
              >Drag across a chart to zoom in${children && ', and to see the logs of that time'}.</span
            >`
      }
    </div>`;
}

// logsOf returns the address of a log in a period, with more filters.
export const logsOf = (path, period, filters) => addressOf(path, { range: 'custom', ...timesOf(period), ...filters });

// chart shows one value, or the given series.
function chart(history, latest, title, index, format, more) {
  const series = [{ name: title.split(' ')[0], index, fill: true }];
  return html`<${Chart}
    ...${{ history, title, format, series, now: latest ? format(latest[index]) : '–', ...more }}
  />`;
}

export function AppCharts({ name }) {
  const [view, change] = useView();
  const paths = addressOf(`/projects/${projectOf(name)}/metrics`, { app: name, ...timesOf(periodOf(view)) });
  const links = html`<a class="button" href=${paths}>Slowest paths</a>`;
  return html`<${UsageCharts} kind="app" ...${{ name, view, change, links }} />`;
}

// UsageCharts shows the requests and the usage of an app or a project. links lead on from a selection.
// With children, the charts of requests take the whole width, and the children follow them.
export function UsageCharts({ kind, name, view, change, links, children }) {
  const history = useHistory(kind, name, view, change);
  const p = kind === 'app' ? store.points.apps[name] : latestOfProject(name);
  const logs = (filters) => logsOf(`/${kind}s/${encodeURIComponent(name)}/logs`, periodOf(view), filters);
  return html`<${Period} ...${{ history, view, change }}>
      <a class="button" href=${logs()}>Show logs</a>
      <a class="button" href=${logs({ source: 'RTR' })}>Show requests</a>
      ${links}
    <//>
    <div class="charts ${children ? 'wide' : ''}">
      ${chart(history, p, kind === 'app' ? 'Latency' : 'Latency of the slowest service', P95, millis, {
        max: 5,
        series: [
          { name: '95th percentile', index: P95, colour: '--warn-dot' },
          { name: 'Median', index: MEDIAN },
        ],
      })}
      ${chart(history, p, 'Requests and errors', REQUESTS, rate, {
        max: 1,
        ...(p?.[ERRORS] && { now: `${rate(p[REQUESTS])}, ${rate(p[ERRORS])} failed` }),
        series: [
          { name: 'Requests', index: REQUESTS, fill: true },
          { name: 'Errors (5xx)', index: ERRORS, colour: '--bad-dot' },
        ],
      })}
    </div>
    ${children}
    <div class="charts">
      ${chart(history, p, 'CPU (% of a core)', CPU, percent, { max: 5 })}
      ${chart(history, p, 'Memory', MEMORY, bytes, { max: 1 << 20 })}
    </div>`;
}

// latestOfProject combines the newest points of a project's apps, as the brain does for its history.
function latestOfProject(project) {
  const points = Object.entries(store.points.apps).flatMap(([app, p]) => (projectOf(app) === project ? [p] : []));
  const combine = (a, b) => a.map((v, i) => (i === MEDIAN || i === P95 ? Math.max(v, b[i]) : v + b[i]));
  return points.length ? points.reduce(combine) : undefined;
}

export function CellCharts({ spec }) {
  const [view, change] = useView();
  const history = useHistory('cell', spec.id, view, change),
    p = store.points.cells[spec.id],
    { usage, disk_total_mb: disk } = spec.vitals ?? {},
    of = (total) => (usage ? ` (of ${total})` : ''); // unknown until the cell reports
  return html`<${Period} ...${{ history, view, change }} />
    <div class="charts">
      ${chart(history, p, `CPU${of(usage?.cores * 100 + ' %')}`, CPU, percent, { max: (usage?.cores ?? 0.05) * 100 })}
      ${chart(history, p, `Memory${of(bytes(usage?.memory_total_bytes))}`, MEMORY, bytes, { max: usage?.memory_total_bytes })}
      ${chart(history, p, disk > 0 ? `Disk (of ${mib(disk)})` : 'Disk', DISK, bytes, { max: (disk ?? 1) * 2 ** 20 })}
    </div>
    <p class="hint">
      ${bytes(spec.used.memory_mb * 2 ** 20)} of the ${mib(spec.capacity.memory_mb)} of memory for apps are taken by
      limits, or used without one.
    </p>`;
}
