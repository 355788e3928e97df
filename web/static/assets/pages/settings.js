// An app's settings. The brain says which settings there are, formats them, and parses changes.
import { html, useEffect, useState } from '../lib.js';
import { app, call, get } from '../api.js';
import { usePolled } from '../watched.js';
import { mayChange } from '../session.js';
import { moment, shortDigests } from '../format.js';
import { Failure, Section, showError, toast } from '../ui.js';
import { DraftNotes, FieldGroups, useDraft } from '../app-form.js';
import { changeVariables } from '../variables.js';

export function Settings({ spec }) {
  return html`${mayChange() && html`<${SettingsForm} spec=${spec} />`}
    <${Environment} spec=${spec} />
    <${AllSettings} spec=${spec} />`;
}

// useAppDetail returns { value, error } of a path below an app, and loads it again whenever the app changes.
/**
 * @template {string} P
 * @param {API.LiveApp} spec
 * @param {Path<'GET', P>} path
 * @returns {{ value?: Reply<'GET', P>, error?: string }}
 */
function useAppDetail(spec, path) {
  const [result, reload] = usePolled(path, 30000);
  useEffect(reload, [JSON.stringify(spec)]);
  return result;
}

/** @param {{ spec: API.LiveApp }} props */
function SettingsForm({ spec }) {
  const { value: fields, error } = useAppDetail(spec, `${app(spec.name)}/form`);
  const [edits, setEdits] = useState({}); // by field: the typed text, and the value that the user saw before
  const eachEdit = (key) => Object.fromEntries(Object.entries(edits).map(([name, edit]) => [name, edit[key]]));
  const isEdited = Object.keys(edits).length > 0;
  const body = isEdited ? { values: eachEdit('text'), seen: eachEdit('seen') } : null;

  const { draft, failure, busy, submit } = useDraft(`${app(spec.name)}/form`, body, async (fresh) => {
    if (fresh.changes) await call('PUT', app(spec.name), { app: fresh.app });
    setEdits({});
    toast(fresh.changes ? `The settings of ${spec.name} were saved.` : 'Nothing has changed.');
    fresh.warnings?.forEach((warning) => toast(warning));
  });
  const change = ({ name, value }, text) =>
    setEdits(({ [name]: edit, ...others }) =>
      text === value ? others : { ...others, [name]: { text, seen: edit?.seen ?? value } },
    );
  const overrule = ({ name, value }) =>
    setEdits({ ...edits, [name]: { text: edits[name]?.text ?? value, seen: value } });
  const showChanges = (e) => e.target.form.querySelector('aside .primary').focus();

  if (!fields) return error ? html`<${Failure} error=${error} />` : html`<p class="muted">Loading…</p>`;
  return html`<form class="form app-form" onSubmit=${submit}>
    <div class="stack fit">
      <${FieldGroups}
        fields=${fields}
        typed=${eachEdit('text')}
        errors=${draft.errors}
        disabled=${busy}
        change=${change}
        overrule=${overrule}
      />
      ${isEdited && html`<button type="button" class="primary to-changes" onClick=${showChanges}>Review changes</button>`}
    </div>
    <aside class="card pad stack fit">
      <h2>Changes</h2>
      ${!isEdited && html`<div class="muted">Edit a field to see its effect here before you save.</div>`}
      ${draft.changes && html`<${PendingChanges} changes=${draft.changes} hasSource=${Boolean(spec.set)} />`}
      <${DraftNotes} draft=${draft} failure=${failure} />
      <div class="row">
        <button class="primary" disabled=${busy || !isEdited}>${busy ? 'Saving…' : 'Save changes'}</button>
        ${isEdited && html`<button type="button" disabled=${busy} onClick=${() => setEdits({})}>Discard</button>`}
      </div>
    </aside>
  </form>`;
}

function PendingChanges({ changes, hasSource }) {
  const replacesContainers = changes.some((change) => change.effect === 'new containers');
  return html`<div class="stack tight wrap">
      ${changes.map(
        ({ what, from, to }) =>
          html`<div>
            <div class="hint">${what}</div>
            ${shortDigests(from)} → <b>${shortDigests(to)}</b>
          </div>`,
      )}
    </div>
    <div class="muted small">
      ${replacesContainers ? 'The app gets new containers.' : 'No containers are replaced.'}
      ${hasSource && "The next deploy resets the image, the number of instances, and anything else that the app's file sets."}
    </div>`;
}

/** @param {{ spec: API.LiveApp }} props */
function Environment({ spec }) {
  const [values, setValues] = useState(null);
  useEffect(() => setValues(null), [spec.revision]); // revealed values may have changed

  const reveal = () => get(app(spec.name)).then((status) => setValues(status.app.env ?? {}), showError);
  const actions = html`${
      spec.env &&
      html`<button class="quiet" onClick=${values ? () => setValues(null) : reveal}>
        ${values ? 'Hide values' : 'Reveal values'}
      </button>`
    } <button onClick=${() => changeVariables(spec, values)}>Change variables</button>`;

  return html`<${Section}
    title="Environment"
    sub=${!spec.env && 'No variables are set.'}
    actions=${mayChange() && actions}
  >
    ${
      spec.env &&
      html`<dl class="card kv flush mono">
        ${spec.env.map(
          (name) =>
            html`<dt>${name}</dt>
              <dd>${values ? values[name] : html`<span class="muted" aria-label="hidden">••••••</span>`}</dd>`,
        )}
      </dl>`
    }
  <//>`;
}

/** @param {{ spec: API.LiveApp }} props */
function AllSettings({ spec }) {
  const { value: settings = [], error } = useAppDetail(spec, `${app(spec.name)}/settings`);
  const rows = [
    ...settings.map(({ label, lines }) => [label, lines.map((text) => line(label, text))]),
    ['Revision', spec.revision],
    ['Created', moment(spec.created_at)],
  ];
  return html`<${Section} title="Current settings">
    <${Failure} error=${error} />
    <dl class="card kv flush">
      ${rows.map(
        ([label, value]) =>
          html`<dt>${label}</dt>
            <dd>${value}</dd>`,
      )}
    </dl>
  <//>`;
}

// line shows one line of a setting, with a link if it begins with a route's URL.
function line(label, text) {
  const [url] = text.split(' ');
  if (label !== 'Routes' || !/^https?:\/\//.test(url)) return html`<div>${shortDigests(text)}</div>`;
  return html`<div><a href=${url} target="_blank" rel="noopener noreferrer">${url}</a>${text.slice(url.length)}</div>`;
}
