// The log of an app, a task or a project. The brain searches it, the page's address holds the
// search, and only the visible lines are rendered.
import { html, useEffect, useRef, useState } from './lib.js';
import { follow, lines as read } from './api.js';
import { shortName } from './store.js';
import { clock, colour, moment } from './format.js';

const PAGE = 1000,
  KEPT = 20000,
  HEIGHT = 20,
  TYPING = 150;
const RANGES = [
  ['', 'Any time'],
  ['900', 'Last 15 minutes'],
  ['3600', 'Last hour'],
  ['86400', 'Last day'],
  ['604800', 'Last week'],
  ['custom', 'From … to …'],
];
const SOURCES = [['', 'All sources'], ...['APP', 'RTR', 'CELL', 'HEALTH', 'LOG'].map((s) => [s, s])];
const STREAMS = [
  ['', 'All streams'],
  ['out', 'stdout'],
  ['err', 'stderr'],
];

// useView returns the query of the page's address, and a function that changes parts of it.
/** @returns {[URLSearchParams, (parts: object) => void]} */
function useView() {
  const [, set] = useState(),
    refresh = () => set(location.search);
  useEffect(() => {
    addEventListener('popstate', refresh);
    return () => removeEventListener('popstate', refresh);
  }, []);
  return [
    new URLSearchParams(location.search),
    (parts) => {
      const url = new URL(location.href);
      for (const [key, values] of Object.entries(parts)) {
        url.searchParams.delete(key);
        for (const v of [values].flat()) if (v !== '') url.searchParams.append(key, v);
      }
      history.replaceState(history.state, '', url);
      refresh();
    },
  ];
}

const limitOf = (view) => Math.min(+view.get('lines') > 0 ? +view.get('lines') : PAGE, KEPT);

// queryOf returns the API's parameters for a view. Text is found in any case, unless it's a /regular expression/.
function queryOf(view) {
  const q = new URLSearchParams(
    [...view].filter(([key]) =>
      ['app', 'since', 'until', 'source', 'index', 'stream', 'where', 'position'].includes(key),
    ),
  );
  const text = view.get('q'),
    seconds = +view.get('range');
  if (text) q.set('grep', /^\/(.+)\/$/.exec(text)?.[1] ?? '(?i)' + text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  if (seconds) q.set('since', new Date(Date.now() - seconds * 1000).toJSON());
  q.set('lines', String(limitOf(view)));
  return q;
}

/** @typedef {{ lines: API.LogLine[], since?: string, position?: string | number }} FoundLines */

// useLines reads the history of a view, and then new lines unless the view ends.
/**
 * @param {'/logs' | `/apps/${string}/logs`} path
 * @returns {[FoundLines, string]}
 */
function useLines(path, view, project) {
  const [, show] = useState(0),
    [state, setState] = useState('searching'),
    found = useRef({ lines: [] });
  useEffect(() => {
    const ctl = new AbortController(),
      q = queryOf(view),
      now = { lines: [], since: q.get('since') };
    if (project) q.set('project', project);
    let frame = 0,
      timer;
    const take = (lines) => {
      now.lines = now.lines.concat(lines).slice(-KEPT);
      now.position = lines.at(-1).id;
      frame ||= requestAnimationFrame(() => {
        frame = 0;
        show((n) => n + 1);
      });
    };
    const search = async () => {
      try {
        now.lines = [];
        now.position = (await read(`${path}?${q}`, ctl.signal, take)).get('Lattice-Log-Position');
      } catch (err) {
        if (ctl.signal.aborted) return;
        if (err.status >= 400 && err.status < 500) {
          found.current = { lines: [] };
          setState(err.message);
          return;
        }
        setState('lost');
        timer = setTimeout(search, 2000);
        return;
      }
      found.current = now;
      setState('live');
      if (q.has('until') || q.has('position')) return;
      q.set('lines', '0');
      follow(() => `${path}?${q}&follow=true&position=${now.position}`, ctl.signal, take, setState);
    };
    setState('searching');
    timer = setTimeout(search, view.has('q') ? TYPING : 0);
    return () => {
      ctl.abort();
      clearTimeout(timer);
      cancelAnimationFrame(frame);
    };
  }, [path, project, JSON.stringify([...view].filter(([key]) => key !== 'line').sort())]);
  return [found.current, state];
}

// fieldsOf returns the [name, value] pairs of a JSON line, with dots in the names of nested ones.
function fieldsOf(text) {
  const isObject = (v) => v !== null && typeof v === 'object' && !Array.isArray(v);
  const pairs = (object, prefix) =>
    Object.entries(object).flatMap(([k, v]) => (isObject(v) ? pairs(v, prefix + k + '.') : [[prefix + k, v]]));
  // Large numbers would be rounded.
  const asWritten = (_, v, context) => (typeof v === 'number' ? (context?.source ?? v) : v);
  try {
    const v = JSON.parse(text, asWritten);
    return isObject(v) ? pairs(v, '') : [];
  } catch {
    return [];
  }
}

function Details({ line, filter, close }) {
  const fields = fieldsOf(line.text);
  return html`<aside class="logline card" aria-label="Selected line">
    <div class="logbar">
      <span class="muted small">${moment(line.at)}, ${line.source}/${line.index}</span>
      <button class="quiet" onClick=${close}>Close</button>
    </div>
    ${
      fields.length
        ? fields.map(([k, v]) =>
            Array.isArray(v)
              ? html`<p><span class="muted">${k}</span> ${JSON.stringify(v)}</p>`
              : html`<button
                  class="pair"
                  title="Show only lines with this value"
                  aria-label=${`Show only ${k}=${v}`}
                  onClick=${() => filter(`${k}=${v}`)}
                >
                  <span class="muted">${k}</span> ${String(v)}
                </button>`,
          )
        : html`<p>${line.text}</p>`
    }
  </aside>`;
}

function Filters({ view, change, indexes, apps }) {
  const select = (label, key, options, also) =>
    html`<select
      aria-label=${label}
      value=${view.get(key) ?? ''}
      onChange=${(e) => change({ [key]: e.target.value, ...also })}
    >
      ${options.map(([v, text]) => html`<option value=${v}>${text}</option>`)}
    </select>`;
  const time = (label, key) =>
    html`<label class="muted small">
      ${label}<input
        type="datetime-local"
        step="1"
        aria-label=${label}
        defaultValue=${view.has(key) ? moment(view.get(key)).replace(' ', 'T') : ''}
        onChange=${(e) => change({ [key]: new Date(e.target.value).toJSON() ?? '' })}
      />
    </label>`;
  const where = view.getAll('where');
  return html`<input
      class="search"
      type="search"
      aria-label="Filter lines"
      placeholder="Search text or /regexp/…"
      value=${view.get('q') ?? ''}
      onInput=${(e) => change({ q: e.target.value })}
    />
    ${select('Time range', 'range', RANGES, { since: '', until: '', position: '' })}${
      view.get('range') === 'custom' && [time('From', 'since'), time('To', 'until')]
    }
    ${apps && select('Service', 'app', [['', 'All services'], ...apps.map((a) => [a, shortName(a)])])}
    ${select('Source', 'source', SOURCES)}${select('Stream', 'stream', STREAMS)}${select('Instance', 'index', [
      ['', 'All instances'],
      ...indexes.map((i) => [i, 'Instance ' + i]),
    ])}
    ${where.map(
      (w) =>
        html`<button aria-label=${'Remove ' + w} onClick=${() => change({ where: where.filter((x) => x !== w) })}>
          ${w} ×
        </button>`,
    )}`;
}

function download(name, lines, merged) {
  const a = document.createElement('a');
  a.href = URL.createObjectURL(
    new Blob([lines.map((l) => `${l.at} ${merged ? l.app + ' ' : ''}[${l.source}|${l.index}] ${l.text}\n`).join('')], {
      type: 'text/plain',
    }),
  );
  a.download = name + '.log';
  a.click();
  setTimeout(() => URL.revokeObjectURL(a.href), 1000);
}

// Log shows the lines at path. Given apps, it merges the logs of the project called name, with a filter for each app.
export function Log({ path, name, apps }) {
  const [view, change] = useView(),
    [found, state] = useLines(path, view, apps && name),
    { lines } = found;
  const box = useRef(),
    [, show] = useState(0),
    [copied, setCopied] = useState(),
    hold = useRef({ bottom: true, indexes: new Set() }).current;
  const paused = view.has('position'),
    chosen = lines.findIndex((l) => l.id === +view.get('line'));
  for (const l of lines) hold.indexes.add(l.index);
  if (view.has('index')) hold.indexes.add(+view.get('index'));
  useEffect(() => {
    if (chosen >= 0) {
      hold.bottom = false;
      box.current.scrollTop = chosen * HEIGHT - box.current.clientHeight / 2;
    }
  }, [found]);
  useEffect(() => {
    if (hold.bottom && chosen < 0) box.current.scrollTop = box.current.scrollHeight;
  });
  // A scroll event comes with the next frame, when the log may be gone and box is empty.
  const scrolled = ({ target: b }) => {
    hold.bottom = b.scrollTop + b.clientHeight >= b.scrollHeight - 30;
    show((n) => n + 1);
  };

  // The address of a paused view always shows the same lines.
  const pause = () =>
    change({
      position: found.position ?? '',
      lines: lines.length > PAGE ? lines.length : '',
      ...(found.since && { range: 'custom', since: found.since }),
    });
  const copyLink = () => {
    pause();
    navigator.clipboard?.writeText(location.href).then(
      () => setCopied(location.href),
      () => {},
    );
  }; // else it's in the address bar
  const note =
    state === 'lost'
      ? 'connection lost'
      : state !== 'live'
        ? state
        : paused && 'paused at ' + moment(+view.get('position') / 1000);
  const full = lines.length >= limitOf(view),
    widest = Math.max(0, ...(apps ?? []).map((a) => shortName(a).length)),
    today = new Date().toDateString();
  const b = box.current,
    from = b ? Math.max(0, Math.floor(b.scrollTop / HEIGHT) - 20) : 0,
    to = b ? Math.ceil((b.scrollTop + b.clientHeight) / HEIGHT) + 20 : 60;
  return html`<div class="logbar">
      <${Filters} view=${view} change=${change} apps=${apps} indexes=${[...hold.indexes].sort((x, y) => x - y)} />
      <button aria-pressed=${paused} onClick=${paused ? () => change({ position: '', line: '' }) : pause}>
        ${paused ? 'Resume' : 'Pause'}
      </button>
      <button title="A link to these lines as they are now" onClick=${copyLink}>
        ${copied === location.href ? 'Copied' : 'Copy link'}
      </button>
      <button onClick=${() => download(name, lines, !!apps)}>Download</button>
      <span class="muted small" role="status">
        ${full && 'last '}${lines.length} ${lines.length === 1 ? 'line' : 'lines'}${note && ', ' + note}
      </span>
      ${
        full &&
        lines.length < KEPT &&
        html`<button class="quiet" onClick=${() => change({ lines: Math.min(4 * lines.length, KEPT) })}>
          Show more
        </button>`
      }
    </div>
    <div class="logview">
      <div
        class="log card"
        ref=${box}
        onScroll=${scrolled}
        tabindex="0"
        role="log"
        aria-label=${'Log of ' + name}
        aria-live="off"
      >
        <div style=${{ height: lines.length * HEIGHT + 'px' }}></div>
        ${lines.slice(from, to).map(
          (l, i) =>
            html`<div
              class="line ${l.stream} ${from + i === chosen ? 'chosen' : ''}"
              key=${l.guid + l.id}
              style=${{ top: (from + i) * HEIGHT + 'px' }}
              onClick=${() => String(getSelection()) || change({ line: l.id ?? '' })}
            >
              <button class="t">
                ${new Date(l.at).toDateString() === today ? clock(l.at) : moment(l.at)}
                ${
                  apps &&
                  html`<span class="of" style=${{ '--c': colour(l.app), minWidth: widest + 'ch' }}
                    >${shortName(l.app)}</span
                  >`
                }
                <span class="s">${l.source}/${l.index}</span>
              </button>
              ${l.text}
            </div>`,
        )}
      </div>
      ${
        chosen >= 0 &&
        html`<${Details}
          line=${lines[chosen]}
          close=${() => change({ line: '' })}
          filter=${(w) => change({ where: [...new Set([...view.getAll('where'), w])] })}
        />`
      }
    </div>`;
}
