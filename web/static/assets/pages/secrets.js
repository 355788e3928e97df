// The secrets of a project. Nobody can read their content back.
import { html } from '../lib.js';
import { call, get, inProject } from '../api.js';
import { shortName } from '../store.js';
import { usePolled } from '../watched.js';
import { Empty, Failure, Field, Icon, Section, Table, ask } from '../ui.js';
import { verbatim } from '../variables.js';
import { mayChange } from '../session.js';
import { moment, shell, since } from '../format.js';

/** @returns {`/secrets/${string}`} */
const pathOf = (name) => `/secrets/${encodeURIComponent(name)}`;
const base64 = (text) => btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(''));

export function Secrets({ project }) {
  const [{ value: list, error }, load] = usePolled(inProject('/secrets', project));
  const actions =
    mayChange() && html`<button onClick=${() => add(project, load)}><${Icon} name="Plus" />Add a secret</button>`;
  const columns = ['Secret', 'Used by', 'Changed', mayChange() && html`<span class="sr">Actions</span>`];

  return html`<${Section}
    title="Secrets"
    sub="Keys and passwords that services get as files in /run/secrets."
    actions=${actions}
  >
    <${Failure} error=${error} />
    ${
      list?.length === 0 &&
      html`<${Empty} icon="Lock" title="No secrets">
        <p>
          To use a secret, list it under <code>secrets</code> in the Compose file, with <code>external: true</code>.
        </p>
      <//>`
    }
    ${
      list?.length > 0 &&
      html`<${Table} label="Secrets" stacked columns=${columns}>
        ${list.map((secret) => html`<${Row} key=${secret.name} secret=${secret} load=${load} />`)}
      <//>`
    }
  <//>`;
}

function Row({ secret, load }) {
  const name = shortName(secret.name);
  return html`<tr>
    <td><code>${name}</code></td>
    <td data-label="Used by">
      ${secret.used_by?.map(shortName).join(', ') || html`<span class="muted">nothing</span>`}
    </td>
    <td class="nowrap" data-label="Changed" title=${moment(secret.changed_at)}>${since(secret.changed_at)} ago</td>
    ${
      mayChange() &&
      html`<td class="right nowrap actions">
        <button class="quiet" aria-label=${'Change the secret ' + name} onClick=${() => change(secret, load)}>
          Change
        </button>
        <button class="quiet danger" aria-label=${'Remove the secret ' + name} onClick=${() => remove(secret, load)}>
          Remove
        </button>
      </td>`
    }
  </tr>`;
}

const Content = ({ form, set }) =>
  html`<label class="field">
    Content <span class="hint">The dashboard can't show it again.</span>
    <textarea
      class="mono"
      name="content"
      rows="4"
      required
      ...${verbatim}
      value=${form.content}
      onInput=${(e) => set('content', e.target.value)}
    ></textarea>
  </label>`;

function add(project, done) {
  const fullName = (form) => (form.name.trim() || 'NAME') + (project === 'default' ? '' : '.' + project);
  ask({
    title: 'Add a secret',
    action: 'Add',
    form: { name: '', content: '' },
    command: (form) => 'ltc secret set ' + shell(fullName(form)),
    effect: 'The secret is stored encrypted, and no service gets it until its Compose file names it.',
    body: (form, set) =>
      html`<${Field} f=${form} s=${set} name="name" label="Name" placeholder="api-key" required />
        <${Content} form=${form} set=${set} />`,
    run: async (form) => {
      const name = fullName(form);
      const exists = (await get(inProject('/secrets', project))).some((secret) => secret.name === name);
      if (exists) throw new Error(`The secret ${name} already exists. Choose another name, or change it in the list.`);

      await call('PUT', pathOf(name), { content: base64(form.content) });
      done();
      return `Added the secret ${name}.`;
    },
  });
}

const change = ({ name }, done) =>
  ask({
    title: `Change the secret ${shortName(name)}`,
    action: 'Save',
    form: { content: '' },
    command: 'ltc secret set ' + shell(name),
    effect: 'The old content is replaced, and the services that use it get new containers.',
    body: (form, set) => html`<${Content} form=${form} set=${set} />`,
    run: async (form) => {
      const { changed } = await call('PUT', pathOf(name), { content: base64(form.content) });
      done();
      return changed ? `Changed the secret ${name}.` : 'Nothing has changed.';
    },
  });

const remove = ({ name }, done) =>
  ask({
    title: `Remove the secret ${shortName(name)}?`,
    action: 'Remove',
    danger: true,
    command: 'ltc secret remove ' + shell(name),
    effect: 'Its content is deleted permanently.',
    run: async () => {
      await call('DELETE', pathOf(name));
      done();
      return `Removed the secret ${name}.`;
    },
  });
