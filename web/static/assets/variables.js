// Forms for variables.
import { html } from './lib.js';
import { app, call, get } from './api.js';
import { ask, warnOnce } from './ui.js';
import { steps } from './actions.js';
import { shell } from './format.js';

// verbatim has the attributes of a field whose text the browser must not correct, remember or send to a spell checker.
export const verbatim = { autocapitalize: 'none', autocomplete: 'off', spellcheck: false };

// Variables edits a list of { name, value, fixed, hint }. A fixed name can't be edited, and hint is shown
// while value is undefined. A value may have several lines.
export function Variables({ list, set }) {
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
    <div><button type="button" onClick=${() => set([...list, { name: '', value: '' }])}>Add a variable</button></div>`;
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
    body: (f, set) =>
      html`<div class="stack tight"><${Variables} list=${f.list} set=${(list) => set('list', list)} /></div>
        <p>
          ${spec.compose ? 'Its containers are replaced.' : steps(spec.instances, spec)}
          ${spec.set && 'The app comes from a file, whose next deploy only resets its own variables.'}
        </p>`,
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
