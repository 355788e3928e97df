// Shared components.
import { html, useState, useEffect, useLayoutEffect, useRef } from './lib.js';
import * as icons from './vendor/lucide.js';
import { ErrorText } from './advice.js';

// go navigates to another page of the dashboard without a reload.
export function go(path, replace) {
  history[replace ? 'replaceState' : 'pushState'](null, '', path);
  dispatchEvent(new PopStateEvent('popstate'));
}

export function Logo() {
  return html`<svg viewBox="0 0 24 24" aria-hidden="true">
    <path d="M6 3v18M12 3v18M18 3v18M3 6h18M3 12h18M3 18h18" stroke="currentColor" stroke-width="1.2" opacity=".28" />
    <g fill="var(--accent)">
      <circle cx="6" cy="6" r="2.5" />
      <circle cx="12" cy="12" r="2.5" />
      <circle cx="18" cy="6" r="2.5" />
      <circle cx="6" cy="18" r="2.5" />
    </g>
  </svg>`;
}

// Icon draws one of the icons in web/libraries/lucide.js. It is decoration, so it needs a text or a label beside it.
export function Icon({ name }) {
  return html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
    ${icons[name].map(([tag, attributes]) => html`<${tag} ...${attributes} />`)}
  </svg>`;
}

// Section is a part of a page with a heading, a sentence about it, and the buttons in actions on the right.
export function Section({ title, sub, actions, children }) {
  return html`<section class="part">
    <header>
      <div class="grow">
        <h2>${title}</h2>
        ${sub && html`<p>${sub}</p>`}
      </div>
      ${actions && html`<div class="row">${actions}</div>`}
    </header>
    ${children}
  </section>`;
}

// Tabs links to the parts of the page at base. Each of tabs has a path below base, which may be empty, and a label.
export function Tabs({ base, tabs, current }) {
  const ref = useRef();
  useLayoutEffect(() => {
    ref.current.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' });
  }, [current]);
  return html`<nav class="tabs" aria-label="Sections" ref=${ref}>
    ${tabs.map(
      ([path, label]) =>
        html`<a href=${path ? `${base}/${path}` : base} aria-current=${path === current ? 'page' : undefined}
          >${label}</a
        >`,
    )}
  </nav>`;
}

// Failure shows an error message, if there is one.
export const Failure = ({ error }) => error && html`<div class="note bad above" role="alert">${error}</div>`;

// withWholeFlags keeps a line from breaking at the hyphens of a flag.
const withWholeFlags = (text = '') =>
  text.split(/(--[a-z-]{1,20})/).map((part, i) => (i % 2 ? html`<span class="nowrap">${part}</span>` : part));

// Copyable shows a command or a value, with a button that copies it. label says what it is.
export function Copyable({ text, label }) {
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => toast('Copied.'),
      () => toast("The browser doesn't allow copying. Select the text instead."),
    );
  return html`<div class="copyable">
    <div class="cmd">${withWholeFlags(text)}</div>
    <button type="button" class="quiet" aria-label=${'Copy ' + label} onClick=${copy}><${Icon} name="Copy" /></button>
  </div>`;
}

export function Head({ title, crumb, sub, children }) {
  useEffect(() => {
    document.title = title + ' · Lattice';
  }, [title]);
  return html`<header class="head">
    <div class="grow">
      ${crumb && html`<div class="crumb">${crumb}</div>`}
      <h1>${title}</h1>
      ${sub && html`<p>${sub}</p>`}
    </div>
    ${children && html`<div class="row acts">${children}</div>`}
  </header>`;
}

// Bar shows value as a share of of, and draws a line at mark unless that is zero.
export function Bar({ value, of, label, mark }) {
  const share = of ? Math.min(100, (100 * value) / of) : 0;
  return html`<div
    class="bar"
    role="meter"
    aria-label=${label}
    aria-valuemin="0"
    aria-valuemax="100"
    aria-valuenow=${Math.round(share)}
  >
    <i class=${share > 95 ? 'bad' : share > 80 ? 'warn' : ''} style=${{ width: share + '%' }}></i>
    ${mark > 0 && html`<span class="mark" style=${{ left: Math.min(100, (100 * mark) / of) + '%' }}></span>`}
  </div>`;
}

export function Empty({ title, icon, children }) {
  return html`<div class="card empty">
    ${icon && html`<${Icon} name=${icon} />`}
    <h2>${title}</h2>
    ${children}
  </div>`;
}

// summary returns the severity and a short name of an app's state.
/** @param {StoredApp} a */
export function summary(a) {
  const want = a.spec.stopped || a.spec.held ? 0 : a.spec.instances,
    n = a.n;
  if (a.spec.held) return ['warn', 'disabled'];
  if (a.spec.stopped)
    return [n.running + n.leaving + n.claimed ? 'warn' : '', n.running + n.leaving ? 'stopping' : 'stopped'];
  if (a.spec.rollout?.state === 'PAUSED') return ['warn', 'canary paused'];
  if (n.paused) return ['warn', 'paused'];
  if (want && n.stopped >= want) return ['', 'stopped'];
  if (n.crashed) return ['bad', `${n.crashed} crashed`];
  if (n.failed) return ['bad', 'failed'];
  if (n.claimed && a.spec.rollout?.data?.guarded && a.spec.rollout.data.pending) return ['bad', 'update failed'];
  if (a.spec.maintenance) return ['warn', a.spec.maintenance];
  if (a.spec.rollout?.state === 'RUNNING') return ['warn', 'updating'];
  if (n.unclaimed) return ['warn', `${n.unclaimed} waiting`];
  const isServer = !a.spec.origin?.one_off && (a.spec.routes?.length || a.spec.tcp_routes?.length);
  if (want && n.completed >= want && isServer) return ['bad', 'exited'];
  if (want && n.completed >= want) return ['ok', 'completed'];
  if (n.running + n.completed < want) return ['warn', n.unready ? 'not ready' : 'starting'];
  if (want && n.sleeping >= want) return ['', 'sleeping'];
  return want ? ['ok', 'running'] : ['', 'no instances'];
}

export function AppState({ a }) {
  const [kind, word] = summary(a);
  return html`<span class="tag ${kind}"><span class="dot" aria-hidden="true"></span>${word}</span>`;
}

// Notifications. Screen readers announce them.
/** @type {(text: string) => void} */
let say = () => {};
export function toast(text) {
  say(text);
}
export function Toasts() {
  const [list, set] = useState([]);
  say = (text) => {
    const t = { text };
    set((l) => [...l.slice(-3), t]);
    setTimeout(() => set((l) => l.filter((x) => x !== t)), 6000);
  };
  return html`<div class="toasts" role="status" aria-live="polite">
    ${list.map((t) => html`<div class="toast">${t.text}</div>`)}
  </div>`;
}

// showError shows the error of a request that has no dialog or page to show it: as a notification, or in a dialog if it has remedies.
export function showError(error) {
  if (error.remedies) open({ title: "That didn't work", error });
  else toast(error.message);
}

/** @type {(o: object) => void} */
let open = () => {};

// ask opens a dialog. effect is one sentence that says what will happen to the site and its data, and has to name any loss of data.
// body has the fields. details and command, which is the equivalent ltc command, are folded. action is the button's label, and
// run is async (form) → notification. The button is disabled while isComplete(form) is false.
// effect, body, details, command, action and danger may be functions of the form.
/** @param {Dialog} o */
export function ask(o) {
  open(o);
}

/** @typedef {{ title: string, effect: string | ((form: any) => string), [option: string]: any }} Dialog */

export function Dialogs() {
  const [o, set] = useState(null);
  open = (x) => set({ ...x, key: Math.random() });
  return o && html`<${Ask} key=${o.key} o=${o} done=${() => set((current) => (current === o ? null : current))} />`;
}

function Ask({ o, done }) {
  const ref = useRef(),
    [busy, setBusy] = useState(false),
    [error, setError] = useState(o.error),
    [form, setForm] = useState(o.form ?? {});
  useLayoutEffect(() => {
    const before = /** @type {HTMLElement} */ (document.activeElement);
    ref.current.showModal();
    if (document.activeElement.matches('summary')) ref.current.querySelector('.acts button').focus();
    return () => before?.focus?.();
  }, []);
  const submit = async (e) => {
    e.preventDefault();
    setBusy(true);
    setError('');
    try {
      const text = await o.run(form);
      done();
      if (text) toast(text);
    } catch (err) {
      if (!ref.current?.open) toast(`${o.title}: ${err.message}`); // the user has closed the dialog meanwhile
      setError(err);
      setBusy(false);
    }
  };
  const closeOnLink = (e) => e.target.closest('a') && ref.current.close();
  const change = (k, v) => setForm((f) => ({ ...f, [k]: v }));
  const current = (v) => (typeof v === 'function' ? v(form, change) : v);
  const [effect, details, command, action, danger] = [o.effect, o.details, o.command, o.action, o.danger].map(current);
  return html`<dialog ref=${ref} onClose=${done} aria-labelledby="ask-title" aria-describedby=${effect && 'ask-effect'}>
    <form onSubmit=${submit} onClick=${closeOnLink}>
      <h2 id="ask-title">${o.title}</h2>
      <div class="stack fit">
        ${effect && html`<p id="ask-effect" class="wrap" role="status">${effect}</p>`} ${current(o.body)}
        ${
          (details || command) &&
          html`<details class="fine-print">
            <summary>${details ? 'Details' : 'Equivalent command'}</summary>
            <div class="stack tight fit">
              ${details && html`<div class="stack tight fit wrap">${details}</div>`}
              ${command && html`<div class="cmd">${withWholeFlags(command)}</div>`}
            </div>
          </details>`
        }
        ${error && html`<div class="note bad lines" role="alert"><${ErrorText} error=${error} /></div>`}
      </div>
      <div class="acts">
        <button type="button" onClick=${() => ref.current.close()}>${busy || !o.run ? 'Close' : 'Cancel'}</button>
        ${
          o.run &&
          html`<button class="primary ${danger ? 'danger' : ''}" disabled=${busy || o.isComplete?.(form) === false}>
            ${busy ? 'Please wait…' : action}
          </button>`
        }
      </div>
    </form>
  </dialog>`;
}

// Field is a dialog's input for the value called name. f and s are the arguments of the dialog's body.
export function Field({ f, s, name, label, hint, ...input }) {
  return html`<label class="field">
    ${label} ${hint && html`<span class="hint">${hint}</span>`}
    <input
      name=${name}
      autocapitalize="none"
      autocomplete="off"
      spellcheck=${false}
      value=${f[name]}
      onInput=${(e) => s(name, e.target.value)}
      ...${input}
    />
  </label>`;
}

// Choice is a drop-down list. Each of options has a value and a text.
export function Choice({ f, s, name, label, hint, options }) {
  return html`<label class="field">
    ${label} ${hint && html`<span class="hint">${hint}</span>`}
    <select name=${name} value=${f[name]} onChange=${(e) => s(name, options[e.target.selectedIndex][0])}>
      ${options.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
    </select>
  </label>`;
}

// Checkbox is a Field that is either on or off.
export function Checkbox({ f, s, name, label, hint, required }) {
  return html`<label class="checkbox-field">
    <input
      type="checkbox"
      name=${name}
      required=${required}
      checked=${!!f[name]}
      onChange=${(e) => s(name, e.target.checked)}
    />
    <span>${label}</span> ${hint && html`<span class="hint">${hint}</span>`}
  </label>`;
}

// Facts shows pairs of a label and a value, and leaves out the empty values.
export function Facts({ rows }) {
  return html`<dl class="card kv flush">
    ${rows.map(
      ([label, value]) =>
        value &&
        html`<dt>${label}</dt>
          <dd>${value}</dd>`,
    )}
  </dl>`;
}

// Rows renders only the visible rows of a long list. It scrolls with the page.
export function Rows({ rows, height, row, class: cls }) {
  const ref = useRef(),
    [range, set] = useState([0, 40]);
  useLayoutEffect(() => {
    const look = () => {
      if (!ref.current) return;
      const top = -ref.current.getBoundingClientRect().top;
      const from = Math.max(0, Math.floor(top / height) - 8),
        to = Math.ceil((top + innerHeight) / height) + 8;
      set((r) => (r[0] === from && r[1] === to ? r : [from, to]));
    };
    look();
    addEventListener('scroll', look, { passive: true });
    addEventListener('resize', look);
    return () => {
      removeEventListener('scroll', look);
      removeEventListener('resize', look);
    };
  }, [height, rows.length]);
  return html`<div class="vbody" ref=${ref} role="rowgroup" style=${{ height: rows.length * height + 'px' }}>
    ${rows
      .slice(range[0], range[1])
      .map((r, i) =>
        row(r, { class: 'vrow ' + (cls ?? ''), style: { top: (range[0] + i) * height + 'px', height: height + 'px' } }),
      )}
  </div>`;
}

// useTick renders a component again every ms milliseconds, to update relative times.
export function useTick(ms) {
  const [, set] = useState(0);
  useEffect(() => {
    const t = setInterval(() => set((n) => n + 1), ms);
    return () => clearInterval(t);
  }, [ms]);
}

export function usePhone() {
  const q = matchMedia('(max-width: 700px)'),
    [is, set] = useState(q.matches);
  useEffect(() => {
    const f = () => set(q.matches);
    q.addEventListener('change', f);
    return () => q.removeEventListener('change', f);
  }, []);
  return is;
}

// AsList shows a watched list, or why there's nothing to show.
export function AsList({ list, state, empty, children }) {
  if (!list)
    return state === 'connecting'
      ? html`<p class="muted">Loading…</p>`
      : html`<div class="note bad">${state === 'lost' ? 'Connection lost, reconnecting.' : state}</div>`;
  return list.length ? children : empty;
}

// wideOnly returns a column of a Table that a phone doesn't show. The column's cells need the class hide-s.
export const wideOnly = (title) => ({ title, isWideOnly: true });

const Heading = ({ column }) =>
  column.isWideOnly ? html`<th class="hide-s">${column.title}</th>` : html`<th>${column}</th>`;

// Table is a table that scrolls sideways if it must. It leaves out columns that are false.
// On a phone, a stacked table wraps each row's cells instead, and shows their data-label in place of the header.
export function Table({ label, columns, stacked = false, children }) {
  return html`<div class="card scroll" tabindex="0" role="region" aria-label=${label}>
    <table class=${stacked ? 'stacked' : undefined}>
      <thead>
        <tr>
          ${columns.map((column) => column && html`<${Heading} column=${column} />`)}
        </tr>
      </thead>
      <tbody>
        ${children}
      </tbody>
    </table>
  </div>`;
}

// Link opens an app's address in a new tab. Anything but a web address is only text.
export function Link({ url }) {
  const text = url.replace(/^https?:\/\//, '');
  return text === url
    ? html`<span>${url}</span>`
    : html`<a href=${url} target="_blank" rel="noopener noreferrer">${text}</a>`;
}

export const Commit = ({ hash }) => html`<code title=${'Commit ' + hash}>${hash.slice(0, 7)}</code>`;

// Changes shows the differences between two versions of an app.
export function Changes({ changes }) {
  return html`<div class="diff mono">
    ${changes.map(
      (c) =>
        html`<div class="del">${`− ${c.what}: ${c.from}`}</div>
          <div class="add">${`+ ${c.what}: ${c.to}`}</div>`,
    )}
  </div>`;
}

// ShownOnce shows a secret that can't be retrieved again, until done is called.
export function ShownOnce({ secret, done, children }) {
  return html`<div class="note info stack" style="margin-bottom: 16px">
    <span>${children}</span>
    <div class="cmd">${secret}</div>
    <div class="row">
      <button onClick=${() => navigator.clipboard.writeText(secret).then(() => toast('Copied.'))}>Copy</button>
      <button onClick=${done}>Done</button>
    </div>
  </div>`;
}

// warnOnce returns a function for a dialog's run, which throws the first time that it gets certain warnings.
// advice says how to go on.
export function warnOnce(advice) {
  let shown;
  return (warnings) => {
    if (warnings === shown) return;
    shown = warnings;
    throw new Error(`${warnings}\n${advice}`);
  };
}

// projectInput has the attributes of a field for a project's name.
export const projectInput = {
  required: true,
  pattern: '[a-z0-9]([a-z0-9\\-]*[a-z0-9])?',
  title: 'Lower-case letters, digits and -',
  maxlength: 63,
  placeholder: 'shop',
};
