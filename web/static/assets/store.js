// The state of the cluster. The brain sends changes as server-sent events;
// components are notified at most once per frame.
import { useEffect, useState } from './lib.js';
import { inProject, lines } from './api.js';
import { giveColours, takeColour } from './format.js';
import { whileVisible } from './poll.js';

export const store = {
  /** @type {Map<string, StoredApp>} */
  apps: new Map(), // by name; ids are its instances, and n counts them by state
  /** @type {Map<string, StoredCell>} */
  cells: new Map(), // by ID
  /** @type {Map<string, API.LiveInstance>} */
  instances: new Map(), // by ID
  usage: new Map(), // id of an instance → [bytes of memory, percent of a core, bytes of disk]
  waiting: new Set(), // instances that have no cell
  /** @type {Partial<API.LatestMetrics>} */
  points: { apps: {}, cells: {} }, // the newest point of each series
  /** @type {Record<'apps' | 'cells', Map<string, API.MetricsPoint[]>>} */
  trend: { apps: new Map(), cells: new Map() }, // name → recent points, oldest first
  state: 'connecting', // 'live', 'lost'
  complete: false,
  version: 0,
  dirty: new Set(), // cells that the map must redraw
};

const TREND = 60;
const listeners = new Set();
let scheduled = false;

export function changed() {
  store.version++;
  if (scheduled) return;
  scheduled = true;
  const notify = () => {
    scheduled = false;
    for (const fn of [...listeners]) fn();
  };
  if (document.hidden) setTimeout(notify, 1000);
  else requestAnimationFrame(notify);
}

export function subscribe(fn) {
  listeners.add(fn);
  return () => listeners.delete(fn);
}

// useStore renders a component again when the store changes, at most once per pause in milliseconds.
export function useStore(pause = 0) {
  const [, set] = useState(0),
    version = store.version;
  useEffect(() => {
    let last = 0,
      timer = 0;
    if (version !== store.version) set((n) => n + 1); // it changed before we subscribed
    const off = subscribe(() => {
      const due = last + pause - performance.now();
      if (due <= 0) {
        last = performance.now();
        set((n) => n + 1);
      } else if (!timer)
        timer = setTimeout(() => {
          timer = 0;
          last = performance.now();
          set((n) => n + 1);
        }, due);
    });
    return () => {
      off();
      clearTimeout(timer);
    };
  }, []);
  return store;
}

// stateOf returns one word for an instance. Pages ask it instead of combining flags; it follows app/instance_state.go.
/** @param {API.LiveInstance} i */
export function stateOf(i) {
  if (i.stopping || i.draining) return 'leaving';
  if (i.paused) return 'paused';
  if (i.sleeping) return 'sleeping';
  if (i.state === 'COMPLETED' && i.cause === 'stopped') return i.reason ? 'stopped' : 'created';
  if (i.state === 'COMPLETED') return i.cause === 'completed' ? 'completed' : 'failed';
  return i.state === 'RUNNING' ? (i.unready ? 'unready' : 'running') : i.state.toLowerCase();
}

// upCount returns how many instances of an app have started and aren't leaving, ready or not.
export const upCount = (a) => a.n.running + a.n.unready;

// hasTerminal reports whether a terminal can be opened in an instance.
/** @param {API.LiveInstance} i */
export const hasTerminal = (i) => i.state === 'RUNNING' && (!i.paused || !!i.resumes);

export const noCounts = () => ({
  running: 0,
  sleeping: 0,
  unready: 0,
  claimed: 0,
  crashed: 0,
  unclaimed: 0,
  leaving: 0,
  completed: 0,
  failed: 0,
  paused: 0,
  stopped: 0,
  created: 0,
});

// tally adds n to an app's count of the state of an instance. Sleeping instances also count as running,
// and a short pause, such as a backup's, changes no count.
/** @param {API.LiveInstance} i */
function tally(a, i, n) {
  const state = stateOf(i.resumes ? { ...i, paused: false } : i);
  a.n[state] += n;
  if (state === 'sleeping') a.n.running += n;
}

function appOf(name) {
  let a = store.apps.get(name);
  if (!a) store.apps.set(name, (a = { spec: null, ids: new Set(), n: noCounts() }));
  return a;
}

function cellOf(id) {
  let c = store.cells.get(id);
  if (!c) store.cells.set(id, (c = { spec: null, ids: new Set() }));
  return c;
}

function drop(id) {
  const i = store.instances.get(id);
  if (!i) return;
  const a = store.apps.get(i.app);
  if (a) {
    a.ids.delete(id);
    tally(a, i, -1);
  }
  if (i.cell) {
    store.cells.get(i.cell)?.ids.delete(id);
    store.dirty.add(i.cell);
  }
  store.waiting.delete(id);
  store.instances.delete(id);
}

/** @param {API.LiveInstance} i */
function put(i) {
  drop(i.id);
  store.instances.set(i.id, i);
  const a = appOf(i.app);
  a.ids.add(i.id);
  tally(a, i, 1);
  if (i.cell) {
    cellOf(i.cell).ids.add(i.id);
    store.dirty.add(i.cell);
  } else if (i.state === 'UNCLAIMED') store.waiting.add(i.id);
}

function clear() {
  for (const m of [store.apps, store.cells, store.instances, store.usage, store.waiting]) m.clear();
  store.complete = false;
}

// apply merges one event from the brain.
/** @param {API.LiveState} s */
export function apply(s) {
  if (s.reset) clear();
  for (const a of s.apps ?? []) appOf(a.name).spec = a;
  giveColours((s.apps ?? []).toSorted((a, b) => (a.created_at < b.created_at ? -1 : 1)).map((a) => a.name));
  for (const c of s.cells ?? []) {
    cellOf(c.id).spec = c;
    store.dirty.add(c.id);
  }
  for (const id of s.gone?.instances ?? []) {
    drop(id);
    store.usage.delete(id);
  }
  for (const i of s.instances ?? []) put(i);
  for (const name of s.gone?.apps ?? []) {
    takeColour(name);
    store.apps.delete(name);
    store.trend.apps.delete(name);
  }
  for (const id of s.gone?.cells ?? []) {
    store.cells.delete(id);
    store.trend.cells.delete(id);
  }
  for (const id in s.usage ?? {}) store.usage.set(id, s.usage[id]);
  for (const name in s.trends ?? {}) store.trend.apps.set(name, s.trends[name]);
  if (s.points?.apps) takePoints(s.points);
  if (s.complete) store.complete = true;
  changed();
}

function takePoints(p) {
  if (p.at === store.points.at) return;
  store.points = p;
  for (const kind of ['apps', 'cells']) {
    for (const name in p[kind]) {
      let list = store.trend[kind].get(name);
      if (!list) store.trend[kind].set(name, (list = []));
      list.push(p[kind][name]);
      if (list.length > TREND) list.shift();
    }
  }
}

let connection = null;
let followedProject; // '': all projects; undefined: disconnected

// focus makes the store hold the apps of one project, or with '' of all. The cells are always there.
export function focus(project) {
  if (project === followedProject) return;
  followedProject = project;
  store.points = { apps: {}, cells: {} }; // the next ones may have the same time, and other apps
  clear();
  connect();
}

// connect follows the brain's events until disconnect is called. An EventSource couldn't send the session's token.
export async function connect() {
  connection?.abort();
  connection = new AbortController();
  const { signal } = connection;

  // After a reconnect, the old state stays until all of the new one is there. Otherwise, pages would lose their forms and terminals.
  let held = null;
  const receive = (events) => {
    if (signal.aborted) return;
    store.state = 'live';
    for (const e of events) {
      if (e.reset) held = store.complete ? [] : null;
      if (held) held.push(e);
      else apply(e);
      if (held && e.complete) {
        held.forEach(apply);
        held = null;
      }
    }
    changed();
  };
  const read = (visible) => lines(inProject('/live', followedProject), visible, receive);

  while (!signal.aborted) {
    await whileVisible(signal, read).catch(() => {});
    if (signal.aborted) return;

    store.state = 'lost';
    changed();
    await new Promise((resolve) => setTimeout(resolve, 2000));
  }
}

export function disconnect() {
  connection?.abort();
  followedProject = undefined;
  clear();
}

// An app is called NAME.PROJECT, or only NAME in the project default, which comes first.
export const projectOf = (name) => name.split('.')[1] ?? 'default';
export const shortName = (name) => name.split('.')[0];
const sortKey = ({ spec: { name } }) => (name.includes('.') ? projectOf(name) : '') + ' ' + name;
export const sortedApps = () =>
  [...store.apps.values()].filter((a) => a.spec).sort((x, y) => (sortKey(x) < sortKey(y) ? -1 : 1));
export const sortedCells = () =>
  [...store.cells.values()]
    .filter((c) => c.spec)
    .sort((x, y) => x.spec.id.localeCompare(y.spec.id, 'en', { numeric: true }));
export const instancesOf = (a) =>
  [...a.ids].map((id) => store.instances.get(id)).sort((x, y) => x.index - y.index || x.since - y.since);

// isJob reports whether an app is a job of a Compose file, which only runs on its schedules.
export const isJob = (spec) => !!spec.origin?.schedules;
