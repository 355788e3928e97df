// Charts of time series.
import { html, useEffect, useRef, useState } from './lib.js';
import { bytes, clock, moment } from './format.js';
import { shortName } from './store.js';
import uPlot from './vendor/uPlot.js';

const css = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

const DAY = 86400; // seconds

const TIME_STEPS = [10, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200].concat(
  [1, 2, 3, 5, 7, 10, 15].map((n) => n * DAY),
);
const LEAST_DRAG = 8; // pixels; less is a click

function tick(t, step) {
  const time = clock(t * 1000);
  if (step >= DAY || time === '00:00:00')
    return new Date(t * 1000).toLocaleDateString(undefined, { month: 'short', day: 'numeric' });
  return step < 60 ? time : time.slice(0, 5);
}

// dots returns the indexes of the values that end a line, which may be too short to see without them.
function dots(u, k) {
  const v = u.data[k];
  return v.flatMap((x, i) => (x != null && v[i + 1] == null ? [i] : []));
}

// colourOf returns a series' colour, as a function for uPlot. A second series that is always 0 doesn't hide the first.
const colourOf = (s) => (u, k) => (k > 1 && !u.data[k]?.some(Boolean) ? 'transparent' : css(s.colour ?? '--accent'));

const BYTE_STEPS = Array.from({ length: 50 }, (_, n) => 2 ** n);

function drawDeploys(u, deploys) {
  const { ctx, bbox } = u,
    k = devicePixelRatio || 1;
  ctx.save();
  ctx.lineWidth = k;
  ctx.setLineDash([3 * k, 3 * k]);
  for (const d of deploys) {
    const x = Math.round(u.valToPos(d.time, 'x', true)) + 0.5;
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    ctx.strokeStyle = css(d.cause === 'rollback' ? '--bad-dot' : '--muted');
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
  }
  ctx.restore();
}

/** @param {API.MetricsDeploy} d */
export function deployText(d) {
  const what = d.cause === 'rollback' ? `back to revision ${d.revision}` : `revision ${d.revision} (${d.cause})`;
  return d.app ? `${shortName(d.app)}, ${what}` : what;
}

// cursorOf returns the index of the point at the cursor, and the deploy near it. It returns null without a cursor.
function cursorOf(u, deploys) {
  const { idx, left } = u.cursor;
  if (idx == null || left < 0) return null;
  return { index: idx, deploy: deploys.findLast((d) => Math.abs(u.valToPos(d.time, 'x') - left) < 6) };
}

// Legend names the series. At the cursor, it also has the time and their values.
function Legend({ history, series, format, cursor }) {
  const time = history.times[cursor?.index];
  const point = history.points[cursor?.index];
  return html`<p class="readout small">
    ${series.map(
      (s) =>
        html`<span style=${{ '--c': `var(${s.colour ?? '--accent'})` }} class="key">
          ${s.name} ${time && html`<b>${point ? format(point[s.index]) : 'not measured'}</b>`}
        </span>`,
    )}
    <span class="when">
      ${time && moment(time * 1000)}${cursor?.deploy && `, deployed ${deployText(cursor.deploy)}`}
    </span>
  </p>`;
}

// selectByTouch lets a finger do what uPlot only lets a mouse do: a tap moves the cursor, and a swipe selects.
function selectByTouch(u) {
  let start;
  const leftOf = (e) => Math.min(Math.max(0, e.clientX - u.over.getBoundingClientRect().left), u.over.clientWidth);
  const select = (e, isDone) => {
    const left = leftOf(e);
    u.setCursor({ left, top: 0 });
    u.setSelect(
      { left: Math.min(start, left), width: Math.abs(left - start), top: 0, height: u.over.clientHeight },
      isDone,
    );
  };
  const on = (type, handle) => u.over.addEventListener(type, (e) => e.pointerType === 'touch' && handle(e));
  on('pointerdown', (e) => (start = leftOf(e)));
  on('pointermove', (e) => select(e, false));
  on('pointerup', (e) => select(e, true));
  on('pointercancel', () => u.setSelect({ width: 0 }, false)); // the page scrolls instead
}

// zoomToSelection passes the selected times to zoom, in seconds.
function zoomToSelection(u, zoom) {
  const { left, width } = u.select;
  const times = [left, left + width].map((x) => u.posToVal(x, 'x'));
  u.setSelect({ width: 0 }, false);
  const isShown = u.root.isConnected; // a drag may end after the user has left the page
  if (isShown && width >= LEAST_DRAG && times.every(Number.isFinite)) zoom(...times);
}

// Chart shows values of a history from useHistory. Each series has the index of its value in the points.
// The charts of a page share their cursor.
export function Chart({ title, now, history, series, format, max }) {
  const [cursor, setCursor] = useState(null);
  const ref = useRef(),
    plot = useRef(),
    shown = useRef(),
    [theme, setTheme] = useState(0),
    data = () => [history.times, ...series.map((s) => history.points.map((p) => p?.[s.index] ?? null))];
  shown.current = { history, max };
  useEffect(() => {
    const f = () => setTheme((n) => n + 1),
      q = matchMedia('(prefers-color-scheme: dark)');
    addEventListener('themechange', f);
    q.addEventListener('change', f);
    return () => {
      removeEventListener('themechange', f);
      q.removeEventListener('change', f);
    };
  }, []);
  useEffect(() => {
    const el = ref.current,
      axis = {
        stroke: css('--muted'),
        grid: { stroke: css('--line'), width: 1 },
        ticks: { show: false },
        font: '11px ' + css('--sans'),
      };
    plot.current = new uPlot(
      {
        width: el.clientWidth || 260,
        height: el.clientHeight,
        legend: { show: false },
        padding: [8, 18, 0, 0],
        cursor: {
          y: false,
          drag: { setScale: false },
          points: { size: 7 },
          sync: { key: 'page', filters: { pub: (type) => type === 'mousemove' || type === 'mouseleave' } },
        },
        scales: {
          x: { range: () => [shown.current.history.from, shown.current.history.until] },
          y: { range: (_, lo, hi) => [0, Math.max(hi * 1.15, shown.current.max ?? 0, 0.001)] },
        },
        axes: [
          {
            ...axis,
            size: 22,
            space: 70,
            incrs: TIME_STEPS,
            values: (u, ts, axis, space, step) => ts.map((t) => tick(t, step)),
          },
          {
            ...axis,
            size: 62,
            space: 36,
            ...(format === bytes && { incrs: BYTE_STEPS }),
            values: (u, vs) => vs.map((v) => format(v)),
          },
        ],
        series: [
          {},
          ...series.map((s) => ({
            label: s.name,
            stroke: colourOf(s),
            width: 1.6,
            fill: s.fill ? css('--accent-soft') : undefined,
            points: { show: false, filter: dots, size: 5, fill: colourOf(s) },
          })),
        ],
        hooks: {
          draw: [(u) => drawDeploys(u, shown.current.history.deploys)],
          ready: [selectByTouch],
          setCursor: [(u) => setCursor(cursorOf(u, shown.current.history.deploys))],
          setSelect: [(u) => zoomToSelection(u, shown.current.history.zoom)],
        },
      },
      data(),
      el,
    );
    const size = new ResizeObserver(() => {
      // Preact only cleans up after the next paint, so this is also called when the chart is removed.
      if (el.isConnected) plot.current?.setSize({ width: el.clientWidth, height: el.clientHeight });
    });
    size.observe(el);
    return () => {
      size.disconnect();
      plot.current.destroy();
      plot.current = null;
    };
  }, [theme]);
  useEffect(() => {
    plot.current?.setData(data());
  }, [history.points, history.from, history.until, max]);
  return html`<section class="card chart">
    <header>
      <h3>${title}</h3>
      <span><span class="muted small">now</span> <b>${now}</b></span>
    </header>
    <div
      class="plot"
      ref=${ref}
      role="img"
      aria-label=${`${title} ${history.words}, now ${now}`}
      onDblClick=${history.zoomOut}
    ></div>
    <${Legend} ...${{ history, series, format, cursor }} />
  </section>`;
}

// Spark is a small line chart without axes, of the recent points.
export function Spark({ values, width = 100, height = 26, label }) {
  const ref = useRef();
  useEffect(() => {
    const c = ref.current,
      k = devicePixelRatio || 1,
      g = c.getContext('2d');
    c.width = width * k;
    c.height = height * k;
    g.scale(k, k);
    g.clearRect(0, 0, width, height);
    if (values.length < 2) return;
    const top = Math.max(...values, 0.001),
      x = (i) => 1 + ((width - 2) * (60 - values.length + i)) / 59,
      y = (v) => height - 2 - ((height - 5) * v) / top;
    g.beginPath();
    values.forEach((v, i) => (i ? g.lineTo(x(i), y(v)) : g.moveTo(x(i), y(v))));
    g.strokeStyle = css('--accent');
    g.lineWidth = 1.4;
    g.lineJoin = 'round';
    g.stroke();
  });
  return html`<canvas
    class="spark"
    ref=${ref}
    style=${{ width: width + 'px', height: height + 'px' }}
    role="img"
    aria-label=${label}
  ></canvas>`;
}
