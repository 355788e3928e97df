// The client of the brain's API.
import { whileVisible } from './poll.js';

// The session's token is in localStorage, which belongs to this host and port alone.
// A cookie would also go to the apps at the host's other ports.
const token = () => localStorage.getItem('session');
export const keepSession = (session) => localStorage.setItem('session', session.token);
export const forgetSession = () => localStorage.removeItem('session');

function send(method, path, body, signal) {
  const headers = { 'X-Lattice': '1', 'Lattice-Detach': 'true' };
  if (token()) headers.Authorization = 'Bearer ' + token();
  if (body !== undefined) headers['Content-Type'] = 'application/json';
  return fetch('/api/v1' + path, { method, signal, headers, cache: 'no-store', body: JSON.stringify(body) });
}

// socket opens a WebSocket. It can't have headers, so the token is offered as a subprotocol.
export function socket(path) {
  const scheme = location.protocol === 'https:' ? 'wss' : 'ws';
  return new WebSocket(`${scheme}://${location.host}/api/v1${path}`, ['lattice', token()]);
}

// Refused is a failed request. If it has remedies, problem is its message without them.
export class Refused extends Error {
  /** @param {number} status @param {Partial<API.ErrorDetail>} detail */
  constructor(status, { message, problem, remedies }) {
    super(message);
    this.status = status;
    this.problem = problem;
    this.remedies = remedies;
  }
}

async function refusal(resp) {
  try {
    return new Refused(resp.status, (await resp.json()).error);
  } catch {
    return new Refused(resp.status, { message: `Lattice didn't answer (HTTP ${resp.status}). Try again in a moment.` });
  }
}

// onLoggedOut is called when the session has ended.
let onLoggedOut = () => {};
export function whenLoggedOut(fn) {
  onLoggedOut = fn;
}

/**
 * @template {Method} M
 * @template {string} P
 * @param {M} method
 * @param {Path<M, P>} path
 * @param {RequestBody<M, P>} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<Reply<M, P>>}
 */
export const call = (method, path, body, signal) => request(method, path, body, signal);

async function request(method, path, body, signal) {
  let resp;
  try {
    resp = await send(method, path, body, signal);
  } catch {
    throw new Refused(0, { message: "Can't reach Lattice. Check your network, or try again in a moment." });
  }
  if (!resp.ok) {
    const err = await refusal(resp);
    if (resp.status === 401 && !['/session', '/invitations/accept'].includes(path)) onLoggedOut();
    throw err;
  }
  return resp.status === 204 ? null : resp.json();
}

/**
 * @template {string} P
 * @param {Path<'GET', P>} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<Reply<'GET', P>>}
 */
export const get = (path, signal) => request('GET', path, undefined, signal);

/** @returns {`/projects/${string}`} */
export const projectPath = (name) => `/projects/${encodeURIComponent(name)}`;
/** @returns {`/apps/${string}`} */
export const app = (name) => `/apps/${encodeURIComponent(name)}`;

// inProject limits the path of a list to a project, if one is given.
/** @type {<P extends string>(path: P, project?: string) => P | `${P}?project=${string}`} */
export const inProject = (path, project) => (project ? `${path}?project=${encodeURIComponent(project)}` : path);

// lines reads a stream of JSON lines or server-sent events and calls each with the values that arrived,
// until signal aborts it. With a body, it posts that. It resolves to the headers when the server ends the stream.
/**
 * @template {string} P
 * @param {Path<'GET' | 'POST', P>} path
 * @param {AbortSignal | undefined} signal
 * @param {(values: Streamed<'GET' | 'POST', P>[]) => void} each
 * @param {RequestBody<'POST', P>} [body]
 */
export const lines = (path, signal, each, body) => stream(path, signal, each, body);

async function stream(path, signal, each, body) {
  const resp = await send(body ? 'POST' : 'GET', path, body, signal);
  if (resp.status === 401) onLoggedOut();
  if (!resp.ok) throw await refusal(resp);
  const reader = resp.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return resp.headers;
    const parts = (rest + value).split('\n');
    rest = parts.pop();
    const values = [];
    for (const p of parts) if (p) values.push(JSON.parse(p.replace(/^data: /, '')));
    const last = values.at(-1);
    if (last && last.error && last.error.code) throw new Refused(0, last.error);
    if (values.length) each(values);
  }
}

// complete posts a request that is answered with a stream, and resolves to its last value. each gets every value,
// and each line of the operation's output as a step.
/**
 * @template {string} P
 * @param {Path<'POST', P>} path
 * @param {RequestBody<'POST', P>} [body]
 * @param {(value: Partial<Streamed<'POST', P>> & { step?: string }) => void} [each]
 * @returns {Promise<Streamed<'POST', P>>}
 */
export async function complete(path, body, each = () => {}) {
  let last;
  const receive = (values) => {
    for (const value of values) {
      if (value.output_line === undefined) last = value;
      each(value.output_line === undefined ? value : { step: value.output_line });
    }
  };
  await stream(path, undefined, receive, body ?? {});
  return last;
}

// follow is lines with reconnects, until signal aborts it. It pauses in a hidden tab. state is called with
// 'live', 'lost' or an error message.
/**
 * @template {string} P
 * @param {() => Path<'GET', P>} path
 * @param {AbortSignal} signal
 * @param {(values: Streamed<'GET', P>[]) => void} each
 * @param {(state: string) => void} state
 */
export async function follow(path, signal, each, state) {
  for (let wait = 500; !signal.aborted; wait = Math.min(wait * 2, 8000)) {
    const receive = (values) => {
      wait = 500;
      state('live');
      each(values);
    };
    try {
      await whileVisible(signal, (visible) => stream(path(), visible, receive));
    } catch (err) {
      if (signal.aborted || err.status === 401) return;
      if (err.status >= 400 && err.status < 500) {
        state(err.message);
        return;
      }
    }
    if (signal.aborted) return;
    state('lost');
    await new Promise((r) => setTimeout(r, wait));
  }
}
