// Forms for an app. The brain lists the fields and translates what was typed into a draft, so there are no rules here.
import { html, useEffect, useLayoutEffect, useRef, useState } from './lib.js';
import { call } from './api.js';
import { Copyable } from './ui.js';
import { verbatim } from './variables.js';

const TYPING_PAUSE = 500; // milliseconds

const capitalised = (text) => text[0].toUpperCase() + text.slice(1);

// useDraft sends body to path whenever the user pauses, unless body is null. On submit, it passes a fresh draft to save.
/**
 * @param {'/app-form' | `/apps/${string}/form`} path
 * @param {API.NewAppForm | API.UpdateForm | null} body
 * @param {(draft: API.AppDraft) => Promise<void>} save
 */
export function useDraft(path, body, save) {
  const [draft, setDraft] = useState(/** @type {Partial<API.AppDraft>} */ ({}));
  const [failure, setFailure] = useState('');
  const [busy, setBusy] = useState(false);
  const [refusals, setRefusals] = useState(0);
  const form = useRef();

  useEffect(() => {
    if (!body) {
      setDraft({});
      setFailure('');
      return;
    }
    const request = new AbortController();
    const preview = () => call('POST', path, body, request.signal).then(setDraft, () => {}); // submit reports errors
    const timer = setTimeout(preview, TYPING_PAUSE);
    return () => {
      clearTimeout(timer);
      request.abort();
    };
  }, [JSON.stringify(body)]);

  useLayoutEffect(() => {
    form.current?.querySelector('[aria-invalid=true]')?.focus();
  }, [refusals]);

  const submit = async (e) => {
    e.preventDefault();
    form.current = e.target;
    setBusy(true);
    setFailure('');
    try {
      const fresh = await call('POST', path, body);
      setDraft(fresh);
      if (fresh.errors) {
        setFailure(messagesOf(fresh.errors.filter((error) => !error.field)));
        setRefusals((n) => n + 1);
      } else {
        await save(fresh);
      }
    } catch (err) {
      setFailure(err.message);
    }
    setBusy(false);
  };
  return { draft, failure, busy, submit };
}

// messagesOf returns the errors of a draft as lines.
export const messagesOf = (errors) => errors.map((error) => error.message).join('\n');

// FieldGroups shows fields in a card for each group. typed has the texts that replace their values, by name.
// change(field, text) is called for each input, and overrule(field) if the user wants to replace somebody else's change.
export function FieldGroups({ fields, typed, errors = [], disabled, change, overrule }) {
  const groups = [...new Set(fields.map((field) => field.group))];
  const input = (field) =>
    html`<${FormField}
      key=${field.name}
      field=${field}
      text=${typed[field.name] ?? field.value}
      errors=${errors.filter((error) => error.field === field.name)}
      change=${(text) => change(field, text)}
      readonly=${disabled}
      overrule=${() => overrule(field)}
    />`;
  return groups.map(
    (group) =>
      html`<section class="card pad" key=${group}>
        <fieldset>
          <legend>${group}</legend>
          <div class="fields">${fields.filter((field) => field.group === group).map(input)}</div>
        </fieldset>
      </section>`,
  );
}

/** @param {Props<{ field: API.FormField }>} props */
function FormField({ field, errors, overrule, ...control }) {
  const id = 'field-' + field.name;
  const isInvalid = errors.length > 0;
  const isConflict = errors.some((error) => error.conflict);
  return html`<div class="field ${field.kind}">
    <label for=${id}>${field.label}</label>
    <${Control}
      id=${id}
      name=${field.name}
      aria-invalid=${isInvalid}
      aria-describedby=${id + '-help'}
      field=${field}
      ...${control}
    />
    <div id=${id + '-help'} class="hint" aria-live="polite">
      ${isInvalid ? errors.map((error) => html`<div class="bad wrap">${capitalised(error.message)}.</div>`) : field.help}
    </div>
    ${isConflict && html`<div><button type="button" onClick=${overrule}>Use my value</button></div>`}
  </div>`;
}

/** @param {Props<{ field: API.FormField }>} props */
function Control({ field, text, change, readonly, ...attributes }) {
  if (field.kind === 'switch') {
    const toggle = (e) => change(e.target.checked ? 'true' : '');
    return html`<input
      type="checkbox"
      checked=${text !== ''}
      disabled=${readonly}
      onChange=${toggle}
      ...${attributes}
    />`;
  }
  if (field.kind === 'choice') {
    return html`<select value=${text} disabled=${readonly} onChange=${(e) => change(e.target.value)} ...${attributes}>
      <option value="">${field.placeholder}</option>
      ${field.choices.map((choice) => html`<option value=${choice}>${choice}</option>`)}
    </select>`;
  }
  return html`<input
    inputmode=${field.kind === 'number' ? 'numeric' : 'text'}
    required=${field.required}
    readonly=${readonly}
    placeholder=${field.required ? '' : field.placeholder}
    value=${text}
    onInput=${(e) => change(e.target.value)}
    ...${verbatim}
    ...${attributes}
  />`;
}

// DraftNotes shows a draft's warnings and command, and why it wasn't saved.
export function DraftNotes({ draft, failure }) {
  const hasFieldErrors = draft.errors?.some((error) => error.field);
  return html`${draft.warnings?.map((warning) => html`<div class="note lines">${warning}</div>`)}
  ${hasFieldErrors && html`<div class="bad">Correct the marked fields.</div>`}
  ${
    draft.command &&
    html`<div>
      <div class="hint">Equivalent command</div>
      <${Copyable} text=${draft.command} label="the command" />
    </div>`
  }
  ${failure && html`<div class="note bad lines" role="alert">${failure}</div>`}`;
}
