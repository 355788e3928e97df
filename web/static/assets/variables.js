// Forms for variables.
import { html, useLayoutEffect, useRef, useState } from './lib.js';
import { app, call, get } from './api.js';
import { projectOf } from './store.js';
import { ownProject } from './session.js';
import { ask, warnOnce } from './ui.js';
import { meanwhile, steps } from './actions.js';
import { count, shell } from './format.js';

// verbatim has the attributes of a field whose text the browser must not correct, remember or send to a spell checker.
export const verbatim = { autocapitalize: 'none', autocomplete: 'off', spellcheck: false };

// Variables edits a list of { name, value, fixed, hint }. A fixed name can't be edited, and hint is shown
// while value is undefined. A value may have several lines. project is the one that they are for, if it's known.
export function Variables({ list, set, project }) {
  const envFile = useEnvFile(list, set, project);
  const addButton = useRef();
  useLayoutEffect(() => {
    const hasLostFocus = envFile.report && document.activeElement === document.body; // the field for the text is gone
    if (hasLostFocus) addButton.current.focus();
  }, [envFile.report]);
  const pasteName = (e) => {
    const text = e.clipboardData.getData('text/plain');
    if (!text.includes('=')) return;
    e.preventDefault();
    envFile.add(text);
  };
  const change = (i, key) => (e) => set(list.with(i, { ...list[i], [key]: e.target.value }));
  return html`${list.map(
      (v, i) =>
        html`<div class="pair variable">
          ${
            v.fixed
              ? html`<code>${v.name}</code>`
              : html`<input
                  aria-label="Name of a variable"
                  placeholder="NAME"
                  required
                  ...${verbatim}
                  value=${v.name}
                  onInput=${change(i, 'name')}
                  onPaste=${pasteName}
                />`
          }
          <textarea
            rows="1"
            aria-label=${'Value of ' + (v.name || 'the variable')}
            placeholder=${v.value === undefined ? v.hint : 'empty'}
            ...${verbatim}
            value=${v.value ?? ''}
            onInput=${change(i, 'value')}
          ></textarea>
          <button
            type="button"
            aria-label=${'Remove ' + (v.name || 'the variable')}
            onClick=${() => set(list.toSpliced(i, 1))}
          >
            Remove
          </button>
        </div>`,
    )}
    ${envFile.text !== undefined && html`<${EnvFileField} ...${envFile} />`}
    ${envFile.error && html`<div class="note bad lines" role="alert">${envFile.error}</div>`}
    ${envFile.report && html`<div class="note info lines" role="status">${envFile.report}</div>`}
    <div class="row">
      <button type="button" ref=${addButton} onClick=${() => set([...list, { name: '', value: '' }])}>
        Add a variable
      </button>
      ${envFile.text === undefined && html`<button type="button" onClick=${() => envFile.edit('')}>Paste a .env file</button>`}
    </div>`;
}

// useEnvFile adds the variables in the text of a .env file to such a list. The brain reads the text, so that it means the same as
// in 'ltc env import'. The result's text is undefined while there is none to edit.
function useEnvFile(list, set, project) {
  const [state, setState] = useState(/** @type {{ text?: string, error?: string, report?: string }} */ ({}));
  const latest = useRef({ list, set });
  latest.current = { list, set }; // the user may edit the form while the brain answers

  const add = async (text) => {
    setState({ text });
    try {
      const parsed = await call('POST', '/env-file', { text, project: project || ownProject() });
      latest.current.set(withValues(latest.current.list, parsed.values));
      setState({ report: reportOn(parsed) });
    } catch (err) {
      setState((old) => ({ text: old.text, error: err.message }));
    }
  };
  return { ...state, add, edit: (text) => setState({ text }) };
}

// withValues returns a list of variables with values set in it, and without its blank rows.
function withValues(list, values) {
  const merged = list
    .filter((v) => v.name || v.value)
    .map((v) => (Object.hasOwn(values, v.name.trim()) ? { ...v, value: values[v.name.trim()] } : v));
  const added = Object.entries(values).filter(([name]) => !merged.some((v) => v.name.trim() === name));
  return [...merged, ...added.map(([name, value]) => ({ name, value }))];
}

/** @param {API.EnvFileValues} parsed */
function reportOn({ values, left_out: leftOut = {}, undefined: unknown }) {
  const lines = [
    `Filled in ${count(Object.keys(values).length, 'variable')}.`,
    ...Object.entries(leftOut).map(
      ([name, database]) => `${name} was left out, because it would replace the URL of the database ${database}.`,
    ),
    unknown &&
      `The text has no value for ${unknown.join(', ')}. To keep a $ in a value, put the value in single quotes.`,
  ];
  return lines.filter(Boolean).join('\n');
}

// EnvFileField keeps its form from being submitted while it has text whose variables aren't in the list.
function EnvFileField({ text, add, edit }) {
  const field = useRef();
  useLayoutEffect(() => field.current.focus(), []);
  useLayoutEffect(
    () => field.current.setCustomValidity(text.trim() ? 'Add these variables first, or delete the text.' : ''),
    [text],
  );
  const onInput = (e) => (e.inputType === 'insertFromPaste' && !text.trim() ? add : edit)(e.target.value);
  return html`<label class="field">
      Content of the .env file
      <textarea
        name="env-file"
        class="mono"
        rows="4"
        placeholder="NAME=value"
        ref=${field}
        ...${verbatim}
        value=${text}
        onInput=${onInput}
      ></textarea>
    </label>
    ${text.trim() && html`<div><button type="button" onClick=${() => add(text)}>Add these variables</button></div>`}`;
}

// valuesOf returns the variables of such a list that have a value, by name. It throws if a name is listed twice.
export function valuesOf(list) {
  const names = list.map((v) => v.name.trim()),
    twice = names.find((name, i) => names.indexOf(name) < i);
  if (twice) throw new Error(`The variable ${twice} is listed twice: remove one.`);
  return Object.fromEntries(list.filter((v) => v.value !== undefined).map((v) => [v.name.trim(), v.value]));
}

// changeVariables edits an app's environment. It shows values only if the user has revealed them, and sends
// only what the user has changed, so that it doesn't undo what others have changed in the meantime.
/** @param {API.LiveApp} spec */
export function changeVariables(spec, revealed) {
  const had = spec.env ?? [];
  const changed = (f) => f.list.filter((v) => v.name && v.value !== undefined && v.value !== revealed?.[v.name]),
    removed = (f) => had.filter((name) => !f.list.some((v) => v.name.trim() === name));
  const warn = warnOnce('To save it anyway, choose Save again.');
  ask({
    title: `Variables of ${spec.name}`,
    action: 'Save',
    form: { list: had.map((name) => ({ name, value: revealed?.[name], fixed: true, hint: 'unchanged' })) },
    command: (f) =>
      [
        `ltc update ${spec.name}`,
        ...changed(f).map((v) => `-e ${shell(v.name.trim())}=…`),
        ...removed(f).map((name) => '--unset-env ' + shell(name)),
      ].join(' '),
    effect: `${spec.name} gets new containers with these variables, and ${meanwhile(spec)}.`,
    body: (f, set) =>
      html`<div class="stack tight">
        <${Variables} project=${projectOf(spec.name)} list=${f.list} set=${(list) => set('list', list)} />
      </div>`,
    details: [
      steps(spec),
      spec.set ? 'The app comes from a file, whose next deploy only resets its own variables.' : '',
    ].join(' '),
    run: async (f) => {
      valuesOf(f.list);
      if (!changed(f).length && !removed(f).length) return 'Nothing has changed.';
      const added = changed(f)
        .map((v) => v.name.trim())
        .filter((name) => !had.includes(name));
      const { warnings } = await call('POST', `${app(spec.name)}/form`, { values: {}, new_variables: added });
      if (warnings) warn(warnings.join('\n'));

      const { app: now } = await get(app(spec.name)),
        env = { ...now.env, ...valuesOf(changed(f)) };
      for (const name of removed(f)) delete env[name];
      await call('PUT', app(spec.name), { app: { ...now, env } });
      return `${spec.name} is updating.`;
    },
  });
}
