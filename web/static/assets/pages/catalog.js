// Searches the catalogues, and deploys their templates.
import { html, useState } from '../lib.js';
import { call, get } from '../api.js';
import { usePolled } from '../watched.js';
import { Empty, Head, Link, Table, go } from '../ui.js';
import { Variables, valuesOf, verbatim } from '../variables.js';
import { mayChange } from '../session.js';
import { pageOf } from './deploys.js';

const RARELY = 60000; // only an admin's command changes a catalogue

export function Catalog() {
  const [search, setSearch] = useState(''),
    [{ value: templates, error }] = usePolled('/templates?' + new URLSearchParams({ search }), RARELY);
  return html`<${Head} title="Catalogue">
      <input
        type="search"
        aria-label="Search the templates"
        placeholder="Search"
        value=${search}
        onInput=${(e) => setSearch(e.target.value)}
      />
    <//>
    ${templates ? html`<${Results} templates=${templates} search=${search} />` : html`<p class="muted">${error || 'Loading…'}</p>`}`;
}

function Results({ templates, search }) {
  if (!templates.length && search) return html`<${Empty} title="No template matches"><p>Try fewer words.</p><//>`;
  if (!templates.length) {
    return html`<${Empty} title="No catalogue yet">
      <p>An admin can add one with <code>ltc catalog add NAME URL</code>.</p>
    <//>`;
  }
  return html`<${Table} label="Templates" columns=${['Template', 'Description', 'Catalogue']}>
    ${templates.map(
      (t) =>
        html`<tr>
          <td><a href="/catalog/${t.catalog}/${t.name}">${t.name}</a></td>
          <td class="lines">${t.description}</td>
          <td class="muted">${t.catalog}</td>
        </tr>`,
    )}
  <//>`;
}

export function Template({ catalog, name }) {
  const [{ value: t, error }] = usePolled(`/templates/${name}?catalog=${catalog}`, RARELY);
  const head = html`<${Head} title=${t?.title || name} crumb=${html`<a href="/catalog">Catalogue</a>`} />`;
  if (!t)
    return html`${head}
      <p class="muted">${error || 'Loading…'}</p>`;
  return html`${head}
    <div class="form halves">
      <section class="card pad stack" aria-label="About">
        <span>${t.description}</span>
        ${t.website && html`<${Link} url=${t.website} />`}
        ${t.problem && html`<div class="note bad lines">This template can't be used: ${t.problem}</div>`}
        <${Text} title="Instructions" text=${t.instructions} />
        <${Text} title="Compose file" text=${t.files?.['compose.yaml']} />
      </section>
      ${mayChange() && !t.problem && html`<${Form} t=${t} />`}
    </div>`;
}

function Text({ title, text }) {
  return (
    text &&
    html`<label class="field"
      >${title}<textarea class="mono" rows="18" wrap="off" readonly value=${text}></textarea>
    </label>`
  );
}

function Form({ t }) {
  const [f, setForm] = useState({ project: t.project, host: '', variables: [] }),
    [{ busy, error, values }, setResult] = useState({});
  const set = (key, value) => setForm((f) => ({ ...f, [key]: value }));
  const text = (key) => ({ ...verbatim, name: key, value: f[key], onInput: (e) => set(key, e.target.value) });
  const attempt = (work) => async (e) => {
    e.preventDefault();
    setResult({ busy: true });
    setResult(await work().catch((err) => ({ error: err.message })));
  };
  const deploy = attempt(async () => {
    const request = { ...f, template: `${t.catalog}/${t.name}`, variables: valuesOf(f.variables) };
    const { deploy } = await call('POST', '/deploys/template', request);
    if (location.pathname.startsWith('/catalog/')) go(pageOf(deploy.project, deploy.id));
    return {};
  });
  const reveal = attempt(async () => {
    const stored = Object.values((await get('/variables/' + encodeURIComponent(f.project))).values ?? {});
    if (!stored.length) return { error: `The project ${f.project} has no variables yet.` };
    return { values: stored.map((v) => `${v.name}=${v.value ?? ''}`).join('\n') };
  });

  return html`<form class="card pad" onSubmit=${deploy}>
    <fieldset>
      <legend>Deploy</legend>
      <label class="field">Project <span class="hint">a new one</span><input required ...${text('project')} /></label>
      <label class="field">Host<input placeholder="a name in the cluster's domain" ...${text('host')} /></label>
      <span class="hint"
        >Passwords are generated unless you set them. Come back here after the deploy to see them.</span
      >
      <${Variables} list=${f.variables} set=${(list) => set('variables', list)} />
      ${error && html`<div class="note bad lines" role="alert">${error}</div>`}
      <div class="row">
        <button class="primary" disabled=${busy}>Deploy</button>
        <button type="button" disabled=${busy || !f.project} onClick=${reveal}>Show the project's passwords</button>
      </div>
      <${Text} title="Variables" text=${values} />
    </fieldset>
  </form>`;
}
