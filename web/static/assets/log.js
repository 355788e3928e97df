// The log of an app, a task or a project. The brain searches it, the page's address holds the
// search, and only the visible lines are rendered.
import { html, useEffect, useMemo, useRef, useState } from './lib.js';
import { follow, lines as read } from './api.js';
import { shortName } from './store.js';
import { clock, colour, moment } from './format.js';
import { plain, ROW, SOURCES, sourceWord, textOf, topsOf } from './log-lines.js';
import { mayChange } from './session.js';
import { TimeField, useView } from './view.js';

const PAGE = 1000,
  KEPT = 20000,
  TYPING = 150;
const RANGES = [
  ['', 'Any time'],
  ['900', 'Last 15 minutes'],
  ['3600', 'Last hour'],
  ['86400', 'Last day'],
  ['604800', 'Last week'],
  ['custom', 'From … to …'],
];
const STREAMS = [
  ['', 'All streams'],
  ['out', 'stdout'],
  ['err', 'stderr'],
];

const CONDITION = /^[\w.-]+(!=|<=|>=|=|<|>)\S+$/; // such as status>=500
const NARROW = matchMedia('(max-width: 700px)'); // as in the style sheet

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
    if (project) {
      q.set('project', project);
      q.set('builds', String(view.has('builds')));
    }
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

/** @param {{ line: API.LogLine, filter: (condition: string) => void, close: () => void }} props */
function Details({ line, filter, close }) {
  const fields = line.request ? Object.entries(line.request).filter(([, v]) => v !== -1) : fieldsOf(line.text);
  return html`<aside class="logline card" aria-label="Selected line">
    <div class="logbar">
      <span class="muted small">${moment(line.at)}, ${sourceWord(line.source)}, instance ${line.index}</span>
      <button class="quiet" onClick=${close}>Close</button>
    </div>
    ${fields.map(([k, v]) =>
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
    )}
    ${(line.request || !fields.length) && html`<p>${plain(line.text)}</p>`}
  </aside>`;
}

function Filters({ view, change, indexes, apps }) {
  const [isOpen, setOpen] = useState(false); // a narrow screen folds all but the search
  const select = (label, key, options, also) =>
    html`<select
      aria-label=${label}
      value=${view.get(key) ?? ''}
      onChange=${(e) => change({ [key]: e.target.value, ...also })}
    >
      ${options.map(([v, text]) => html`<option value=${v}>${text}</option>`)}
    </select>`;
  const time = (label, name) => html`<${TimeField} ...${{ label, name, view, change }} />`;
  const where = view.getAll('where');
  const addCondition = ({ key, target }) => {
    if (key === 'Enter' && CONDITION.test(target.value))
      change({ q: '', where: [...new Set([...where, target.value])] });
  };
  const sources = Object.entries(SOURCES).map(([source, [, name]]) => [source, name]);
  const inUse = ['range', 'app', 'source', 'stream', 'index'].filter((key) => view.has(key)).length;
  return html`<input
      class="search"
      type="search"
      aria-label="Filter lines"
      placeholder="Text, /regexp/ or status>=500"
      value=${view.get('q') ?? ''}
      onInput=${(e) => change({ q: e.target.value })}
      onKeyDown=${addCondition}
    />
    <button class="unfold" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
      ${inUse ? `Filters (${inUse})` : 'Filters'}
    </button>
    <div class="filters ${isOpen ? 'open' : ''}">
      ${select('Time range', 'range', RANGES, { since: '', until: '', position: '' })}
      ${view.get('range') === 'custom' && [time('From', 'since'), time('To', 'until')]}
      ${apps && select('Service', 'app', [['', 'All services'], ...apps.map((a) => [a, shortName(a)])])}
      ${select('Source', 'source', [['', 'All sources'], ...sources])} ${select('Stream', 'stream', STREAMS)}
      ${select('Instance', 'index', [['', 'All instances'], ...indexes.map((i) => [i, 'Instance ' + i])])}
    </div>
    ${where.map(
      (w) =>
        html`<button
          class="condition"
          aria-label=${'Remove ' + w}
          onClick=${() => change({ where: where.filter((x) => x !== w) })}
        >
          ${w} ×
        </button>`,
    )}
    ${CONDITION.test(view.get('q') ?? '') && html`<span class="muted small">Press Enter to search by this field.</span>`}`;
}

// Kinds switches between a project's app logs and its build logs.
function Kinds({ view, change }) {
  const button = (label, builds) =>
    html`<button
      class="quiet"
      aria-pressed=${view.has('builds') === !!builds}
      onClick=${() => change({ builds, app: '', source: '', where: '', index: '', line: '' })}
    >
      ${label}
    </button>`;
  return html`<div class="ranges" role="group" aria-label="Kind of log">
    ${button('Services', '')}${button('Builds', 'true')}
  </div>`;
}

// useColumns returns how many characters fit in a row of the list on a narrow screen, and 0 on a wide one.
function useColumns(box) {
  const [columns, set] = useState(0);
  useEffect(() => {
    const list = box.current;
    const pen = document.createElement('canvas').getContext('2d');
    const { fontSize, fontFamily } = getComputedStyle(list);
    pen.font = `${fontSize} ${fontFamily}`;
    const padding = 28; // pixels
    const fit = () => Math.max(1, Math.floor((list.clientWidth - padding) / pen.measureText('0').width));
    const size = new ResizeObserver(() => set(NARROW.matches ? fit() : 0));
    size.observe(list);
    return () => size.disconnect();
  }, []);
  return columns;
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

// toneOf returns the class that colours a line.
/** @param {API.LogLine} line */
function toneOf({ request, stream }) {
  if (!request) return stream;
  return request.status >= 500 ? 'err' : 'out';
}

// Log shows the lines at path. Given apps, it merges the logs of the project called name, with a filter for each app,
// and keeps its builds apart.
export function Log({ path, name, apps }) {
  const [view, change] = useView(),
    [found, state] = useLines(path, view, apps && name),
    { lines } = found;
  const box = useRef(),
    [, show] = useState(0),
    [copied, setCopied] = useState(),
    hold = useRef({ bottom: true, indexes: new Set() }).current;
  const columns = useColumns(box);
  const tops = useMemo(() => topsOf(lines, columns), [lines, columns]);
  const paused = view.has('position'),
    chosen = lines.findIndex((l) => l.id === +view.get('line'));
  for (const l of lines) hold.indexes.add(l.index);
  if (view.has('index')) hold.indexes.add(+view.get('index'));
  useEffect(() => {
    if (chosen >= 0) {
      hold.bottom = false;
      box.current.scrollTop = tops[chosen] - box.current.clientHeight / 2;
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
  const { scrollTop = 0, clientHeight = 0 } = box.current ?? {};
  const margin = 20 * ROW;
  const lineAt = (y) =>
    Math.max(
      0,
      tops.findLastIndex((top) => top <= y),
    );
  const from = lineAt(scrollTop - margin);
  const to = lineAt(scrollTop + clientHeight + margin) + 1;
  const indexes = [...hold.indexes].sort((x, y) => x - y);
  return html`${apps && mayChange() && html`<${Kinds} view=${view} change=${change} />`}
    <div class="logbar">
      <${Filters} view=${view} change=${change} apps=${!view.has('builds') && apps} indexes=${indexes} />
    </div>
    <div class="logbar">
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
        <div style=${{ height: tops.at(-1) + 'px' }}></div>
        ${lines.slice(from, to).map(
          (l, i) =>
            html`<div
              class="line ${toneOf(l)} ${from + i === chosen ? 'chosen' : ''}"
              key=${l.guid + l.id}
              style=${{ top: tops[from + i] + 'px', height: tops[from + i + 1] - tops[from + i] + 'px' }}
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
                <span class="s">${sourceWord(l.source)}${indexes.length > 1 && ` #${l.index}`}</span>
              </button>
              <span class="text">${textOf(l)}</span>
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
