// The charts of an app and of a cell.
import { html, useEffect, useState } from './lib.js';
import { get } from './api.js';
import { whenVisible } from './poll.js';
import { store } from './store.js';
import { Chart, deployText } from './chart.js';
import { bytes, count, mib, millis, percent, rate, since } from './format.js';

// The values of a point.
export const [CPU, MEMORY, REQUESTS, MEDIAN, P95, ERRORS, DISK] = [0, 1, 2, 3, 4, 5, 6];

const ranges = [
  { id: '1h', label: 'Hour', words: 'hour', seconds: 3600, least: 900 },
  { id: '1d', label: 'Day', words: 'day', seconds: 86400 },
  { id: '30d', label: '30 days', words: '30 days', seconds: 30 * 86400 },
];
let chosen = ranges[0]; // stays from page to page

// historyOf turns the brain's response into what Chart shows. Times are in seconds, as uPlot expects.
/** @param {(typeof ranges)[number]} range @param {Partial<API.MetricsSeries>} series */
function historyOf(range, { at, step, points, deploys = [] }) {
  const times = points.map((_, i) => Date.parse(at) / 1000 - (points.length - 1 - i) * step),
    marks = deploys.map((d) => ({ ...d, time: Date.parse(d.at) / 1000 })),
    measured = Date.parse(store.points.at) / 1000, // the brain's clock is the one that counts
    until = Math.max(measured > 0 ? measured : Date.now() / 1000, times.at(-1) ?? 0, marks.at(-1)?.time ?? 0),
    from = Math.min(until - (range.least ?? range.seconds), times[0] ?? until);
  return { ...range, times, points, deploys: marks, from, until: until + (until - from) / 100 };
}

// useHistory returns the chosen range of an app or cell, and the buttons that choose it. It reloads after each measurement.
/** @param {'app' | 'cell'} kind */
function useHistory(kind, name) {
  const [range, setRange] = useState(chosen),
    [history, set] = useState(() => historyOf(range, { points: [] })),
    [error, setError] = useState('');
  useEffect(() => {
    const ctl = new AbortController();
    whenVisible(ctl.signal)
      .then(() => get(`/history?${kind}=${encodeURIComponent(name)}&range=${range.id}`, ctl.signal))
      .then(
        (r) => ctl.signal.aborted || (set(historyOf(range, r)), setError('')),
        (e) => ctl.signal.aborted || setError(e.message),
      );
    return () => ctl.abort();
  }, [name, range, store.points.at]);
  const last = history.deploys.at(-1);
  return [
    history,
    html`<h2 class="sr">The last ${history.words}</h2>
      <div class="ranges" role="group" aria-label="Time range">
        ${ranges.map(
          (r) =>
            html`<button class="quiet" aria-pressed=${r === range} onClick=${() => setRange((chosen = r))}>
              ${r.label}
            </button>`,
        )}
        <span class="hint">
          ${error || (last && `┆ ${count(history.deploys.length, 'deploy')}, last: ${deployText(last)}, ${since(last.at)} ago`)}
        </span>
      </div>`,
  ];
}

// chart shows one value, or the given series.
function chart(history, latest, title, index, format, more) {
  const series = [{ name: title, index, fill: true }];
  return html`<${Chart}
    ...${{ history, title, format, series, now: latest ? format(latest[index]) : '–', ...more }}
  />`;
}

export function AppCharts({ name }) {
  const [history, buttons] = useHistory('app', name),
    p = store.points.apps[name];
  return html`${buttons}
    <div class="charts">
      ${chart(history, p, 'CPU (% of a core)', CPU, percent, { max: 5 })}
      ${chart(history, p, 'Memory', MEMORY, bytes, { max: 1 << 20 })}
      ${chart(history, p, 'Requests and errors', REQUESTS, rate, {
        max: 1,
        ...(p?.[ERRORS] && { now: `${rate(p[REQUESTS])}, ${rate(p[ERRORS])} failed` }),
        series: [
          { name: 'Requests', index: REQUESTS, fill: true },
          { name: 'Errors (5xx)', index: ERRORS, colour: '--bad-dot' },
        ],
      })}
      ${chart(history, p, 'Latency (median, 95th percentile)', P95, millis, {
        max: 5,
        series: [
          { name: '95th percentile', index: P95, colour: '--warn-dot' },
          { name: 'Median', index: MEDIAN },
        ],
      })}
    </div>`;
}

export function CellCharts({ spec }) {
  const [history, buttons] = useHistory('cell', spec.id),
    p = store.points.cells[spec.id],
    { usage, disk_total_mb: disk } = spec.vitals ?? {},
    of = (total) => (usage ? `(of ${total})` : 'of its instances'); // older cells don't measure their machine
  return html`${buttons}
    <div class="charts">
      ${chart(history, p, `CPU ${of(usage?.cores * 100 + ' %')}`, CPU, percent, { max: (usage?.cores ?? 0.05) * 100 })}
      ${chart(history, p, `Memory ${of(bytes(usage?.memory_total_bytes))}`, MEMORY, bytes, { max: usage?.memory_total_bytes })}
      ${chart(history, p, disk > 0 ? `Disk (of ${mib(disk)})` : 'Disk', DISK, bytes, { max: (disk ?? 1) * 2 ** 20 })}
    </div>
    <p class="hint">
      ${bytes(spec.used.memory_mb * 2 ** 20)} of the ${mib(spec.capacity.memory_mb)} of memory for apps are taken by
      limits, or used without one.
    </p>`;
}
