// The catalogues that templates come from. Only admins change them.
import { html } from '../lib.js';
import { call } from '../api.js';
import { Commit, Field, Icon, Section, Table, ask } from '../ui.js';
import { verbatim } from '../variables.js';
import { moment, shell, since } from '../format.js';

/** @returns {`/catalogs/${string}`} */
const pathOf = (name) => `/catalogs/${encodeURIComponent(name)}`;
const suggestion = { name: 'dokploy', url: 'https://github.com/Dokploy/templates' };

export function AddCatalog({ isFirst, done }) {
  return html`<button class=${isFirst ? 'primary' : ''} onClick=${() => add(isFirst, done)}>
    <${Icon} name="Plus" />Add a catalogue
  </button>`;
}

export function CatalogSources({ catalogs, load }) {
  const columns = ['Name', 'Source', 'Templates', 'Updated', html`<span class="sr">Actions</span>`];
  return html`<${Section} title="Catalogues" actions=${html`<${AddCatalog} done=${load} />`}>
    <${Table} label="Catalogues" stacked columns=${columns}>
      ${catalogs.map(
        (c) =>
          html`<tr key=${c.name}>
            <td><b>${c.name}</b></td>
            <td data-label="Source">${c.url ?? 'uploaded'} ${c.commit && html`<${Commit} hash=${c.commit} />`}</td>
            <td data-label="Templates">${c.templates}</td>
            <td class="nowrap" data-label="Updated" title=${moment(c.updated_at)}>${since(c.updated_at)} ago</td>
            <td class="right nowrap actions">
              ${
                c.url &&
                html`<button class="quiet" aria-label=${'Update ' + c.name} onClick=${() => update(c, load)}>
                  Update
                </button>`
              }
              <button class="quiet danger" aria-label=${'Remove ' + c.name} onClick=${() => remove(c, load)}>
                Remove
              </button>
            </td>
          </tr>`,
      )}
    <//>
  <//>`;
}

const add = (isFirst, done) =>
  ask({
    title: 'Add a catalogue',
    action: 'Add',
    form: { name: '', url: '', branch: '', token: '', ca: '', ...(isFirst && suggestion) },
    effect: 'Every editor can then deploy its templates, so only add a catalogue that you trust.',
    body: (form, set) =>
      html`<${Field} f=${form} s=${set} name="name" label="Name" required />
        <${Field} f=${form} s=${set} name="url" label="URL" type="url" required />
        <details>
          <summary>Branch and credentials</summary>
          <div class="stack tight">
            <${Field} f=${form} s=${set} name="branch" label="Branch" placeholder="the default branch" />
            <${Field}
              f=${form}
              s=${set}
              name="token"
              label="Access token"
              type="password"
              autocomplete="new-password"
            />
            <label class="field">
              CA certificate <span class="hint">For a server with a private CA, in PEM format</span>
              <textarea
                class="mono"
                rows="2"
                ...${verbatim}
                value=${form.ca}
                onInput=${(e) => set('ca', e.target.value)}
              ></textarea>
            </label>
          </div>
        </details>`,
    details: "A catalogue is a Git repository of templates in Dokploy's format.",
    run: async ({ name, ...source }) => {
      await call('PUT', pathOf(name.trim()), source);
      done();
      return `Added the catalogue ${name}.`;
    },
  });

const update = ({ name, url }, done) =>
  ask({
    title: `Update the catalogue ${name}?`,
    action: 'Update',
    command: 'ltc catalog update ' + shell(name),
    effect: `This fetches the newest templates from ${url}; no project changes.`,
    run: async () => {
      await call('POST', `${pathOf(name)}/update`);
      done();
      return `Updated the catalogue ${name}.`;
    },
  });

const remove = ({ name }, done) =>
  ask({
    title: `Remove the catalogue ${name}?`,
    action: 'Remove',
    danger: true,
    command: 'ltc catalog remove ' + shell(name),
    effect: 'Projects that were deployed from its templates keep running.',
    run: async () => {
      await call('DELETE', pathOf(name));
      done();
      return `Removed the catalogue ${name}.`;
    },
  });
