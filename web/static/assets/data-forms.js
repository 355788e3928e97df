// The parts that the pages and dialogs for snapshots, backups and forks share. As for Field, f and s are the
// arguments of a dialog's body.
import { html, useState } from './lib.js';
import { complete } from './api.js';
import { Choice, Field, Table, ask } from './ui.js';
import { projectOf, shortName, sortedApps } from './store.js';
import { verbatim } from './variables.js';
import { moment, shell, since } from './format.js';

export const words = (text) => text.split(/\s+/).filter(Boolean);

// listFlags returns the options of ltc that replace a list.
export const listFlags = (flag, values) => values.map((v) => `--${flag} ${shell(v)}`).join(' ') || `--${flag} none`;

// TypedConfirmation asks the user to type a text. The dialog's run function has to call checkTyped.
export function TypedConfirmation({ f, s, text }) {
  const label = html`<span>Type <b>${text}</b> to confirm</span>`;
  return html`<${Field} f=${f} s=${s} name="typed" label=${label} required />`;
}

export function checkTyped(f, text) {
  if (f.typed.trim() !== text) throw new Error(`Type ${text} to confirm.`);
}

const schedules = new Map([
  ['@hourly', 'Every hour'],
  ['@daily', 'Every day'],
  ['@weekly', 'Every week'],
  ['@monthly', 'Every month'],
]);

export const scheduleText = (cron) => schedules.get(cron) ?? `${cron} (UTC)`;

// Schedule edits a cron expression, and offers the usual ones. none is the text for no schedule, if that is allowed.
export function Schedule({ f, s, name, none }) {
  const [isCustom, setCustom] = useState(f[name] !== '' && !schedules.has(f[name]));
  const options = [none && ['', none], ...schedules, ['custom', 'Custom…']].filter(Boolean);
  const choose = (_, value) => {
    setCustom(value === 'custom');
    if (value !== 'custom') s(name, value);
  };
  const chosen = { schedule: isCustom ? 'custom' : f[name] };
  return html`<${Choice} f=${chosen} s=${choose} name="schedule" label="Schedule" options=${options} /> ${
      isCustom &&
      html`<${Field}
        f=${f}
        s=${s}
        name=${name}
        label="Cron expression"
        hint="In UTC. For example, 30 3 * * * is every day at 03:30."
        required
      />`
    }`;
}

// appNames returns the short names of a project's apps.
export const appNames = (project) =>
  sortedApps()
    .filter(({ spec }) => projectOf(spec.name) === project && !spec.origin?.one_off)
    .map(({ spec }) => shortName(spec.name));

// scriptOf returns the API's AppCommand as a line for a shell.
export function scriptOf({ command = [] }) {
  const isScript = command.length === 3 && command[0] === '/bin/sh' && command[1] === '-c';
  return isScript ? command[2] : command.map(shell).join(' ');
}

// AppCommand edits the API's type of that name: a command, and the app of the project in which it runs.
export function AppCommand({ project, value, set, placeholder, children }) {
  const apps = [...new Set([...appNames(project), value.app])];
  return html`<div class="app-command">
    <select aria-label="App" value=${value.app} onChange=${(e) => set({ ...value, app: e.target.value })}>
      ${apps.map((app) => html`<option value=${app}>${app}</option>`)}
    </select>
    <textarea
      class="mono"
      rows="1"
      aria-label="Command"
      placeholder=${placeholder}
      ...${verbatim}
      value=${scriptOf(value)}
      onInput=${(e) => set({ ...value, command: ['/bin/sh', '-c', e.target.value] })}
    ></textarea>
    ${children}
  </div>`;
}

// runJob posts a request that is answered with progress reports, and passes them to report. It returns the result,
// which it recognises by the field resultField.
/**
 * @template {string} P
 * @param {Path<'POST', P>} path
 * @param {RequestBody<'POST', P>} body
 * @param {keyof Streamed<'POST', P>} resultField
 * @param {(progress: Partial<Streamed<'POST', P>>) => void} [report]
 * @returns {Promise<Streamed<'POST', P>>}
 */
export async function runJob(path, body, resultField, report) {
  const last = await complete(path, body, report);
  if (!last?.[resultField])
    throw new Error('The connection closed before the result arrived. The page Operations says how it has ended.');
  return last;
}

// askJob is ask for slow work. run also gets a function for progress reports, and done is called however it ends.
/** @param {import('./ui.js').Dialog} dialog */
export function askJob({ body, run, done, ...dialog }) {
  let setField;
  const report = (progress) => setField('progress', progress);
  ask({
    ...dialog,
    body: (f, set) => {
      setField = set;
      return html`${body?.(f, set)} ${f.progress && html`<${Progress} ...${f.progress} />`}`;
    },
    run: async (f) => {
      report({});
      try {
        return await run(f, report);
      } finally {
        report(null);
        done();
      }
    },
  });
}

function Progress({ step, done, total }) {
  const amount = total ? { value: done, max: total } : {};
  return html`<div class="job-progress" role="status">
    <progress key=${!total} aria-label="Progress" ...${amount}></progress>
    <div class="hint">${step || 'Working'}… If you leave, it goes on under Operations.</div>
  </div>`;
}

export const Moment = ({ at }) => html`${moment(at)} <span class="muted small">${since(at)} ago</span>`;
export const actionsColumn = () => html`<span class="sr">Actions</span>`;
export const Warnings = ({ list }) => list.map((text) => html`<div class="note lines" role="status">${text}</div>`);

const FIRST_ROWS = 8;
const MORE_ROWS = 50;

// HistoryTable is a Table with the first elements of list, and a button to show more. row renders an element.
export function HistoryTable({ label, columns, list, row, stacked = false }) {
  const [limit, setLimit] = useState(FIRST_ROWS);
  return html`<${Table} label=${label} columns=${columns} stacked=${stacked}>${list.slice(0, limit).map(row)}<//> ${
      list.length > limit &&
      html`<button class="quiet" onClick=${() => setLimit(limit + MORE_ROWS)}>
        Show older (${list.length - limit})
      </button>`
    }`;
}
