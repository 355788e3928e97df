// Searches the catalogues, and deploys their templates.
import { html, useState } from '../lib.js';
import { call } from '../api.js';
import { usePolled } from '../watched.js';
import { Empty, Failure, Head, Link, go } from '../ui.js';
import { Plan } from '../plan.js';
import { drafts } from '../drafts.js';
import { Variables, valuesOf, verbatim } from '../variables.js';
import { isAdmin, mayChange, ownProject, session } from '../session.js';
import { AddCatalog, CatalogSources } from './catalog-sources.js';
import { Files } from './deploy-files.js';
import { pageOf } from './deploys.js';

const RARELY = 60000; // only an admin changes a catalogue
const FIRST_SHOWN = 24; // templates

export function Catalog() {
  const [search, setSearch] = useState('');
  const [{ value: catalogs, error: catalogsError }, loadCatalogs] = usePolled('/catalogs', RARELY);
  const [{ value: templates, error }, loadTemplates] = usePolled(
    `/templates?${new URLSearchParams({ search })}`,
    RARELY,
  );
  const load = () => {
    loadCatalogs();
    loadTemplates();
  };
  const hasCatalogs = catalogs?.length > 0;

  return html`<${Head} title="Catalogue" sub="Ready-made apps, with their passwords generated for you.">
      ${
        hasCatalogs &&
        html`<input
          type="search"
          aria-label="Search the templates"
          placeholder="Search"
          value=${search}
          onInput=${(e) => setSearch(e.target.value)}
        />`
      }
    <//>
    <${Failure} error=${catalogsError || error} />
    ${catalogs?.length === 0 && html`<${NoCatalog} load=${load} />`}
    ${hasCatalogs && html`<${Results} templates=${templates} />`}
    ${hasCatalogs && isAdmin() && !search && html`<${CatalogSources} catalogs=${catalogs} load=${load} />`}`;
}

function NoCatalog({ load }) {
  return html`<${Empty} icon="Store" title="No catalogue yet">
    <p>
      Templates come from a Git repository, such as Dokploy's public collection.
      ${!isAdmin() && 'Ask an admin to add one on this page.'}
    </p>
    ${isAdmin() && html`<${AddCatalog} isFirst done=${load} />`}
    ${mayChange() && !isAdmin() && html`<a class="button" href="/deploy">Deploy a Compose file instead</a>`}
  <//>`;
}

function Results({ templates }) {
  const [limit, setLimit] = useState(FIRST_SHOWN);
  if (!templates) return html`<p class="muted">Loading…</p>`;
  if (!templates.length) return html`<${Empty} icon="Search" title="No template matches"><p>Try fewer words.</p><//>`;

  return html`<ul class="templates" aria-label="Templates">
      ${templates.slice(0, limit).map(
        (t) =>
          html`<li class="card pad">
            <a href="/catalog/${t.catalog}/${t.name}">${t.title || t.name}</a>
            <p class="muted">${t.description}</p>
            <span class="hint">${[t.catalog, ...(t.tags ?? []).slice(0, 3)].join(' · ')}</span>
          </li>`,
      )}
    </ul>
    ${
      templates.length > limit &&
      html`<button onClick=${() => setLimit(Infinity)}>Show all ${templates.length} templates</button>`
    }`;
}

export function Template({ catalog, name }) {
  const [{ value: template, error }] = usePolled(`/templates/${name}?catalog=${catalog}`, RARELY);
  return html`<${Head} title=${template?.title || name} crumb=${html`<a href="/catalog">Catalogue</a>`} />
    ${!template && html`<p class="muted">${error || 'Loading…'}</p>`}
    ${
      template &&
      html`<div class="form deploy">
        <section class="card pad stack fit" aria-label="About">
          ${template.description && html`<span>${template.description}</span>`}
          ${template.website && html`<${Link} url=${template.website} />`}
          ${template.problem && html`<div class="note bad lines">This template can't be used: ${template.problem}</div>`}
          ${
            template.instructions &&
            html`<details>
              <summary>Instructions</summary>
              <div class="cmd">${template.instructions}</div>
            </details>`
          }
          ${template.files && html`<${Files} files=${template.files} />`}
        </section>
        ${mayChange() && !template.problem && html`<${Form} template=${template} />`}
      </div>`
    }`;
}

function Form({ template }) {
  const fullName = `${template.catalog}/${template.name}`;
  const address = '/catalog/' + fullName;
  const project = session.projects?.includes(template.project) ? template.project : (ownProject() ?? template.project);
  const [form, setForm] = useState(drafts().get(address) ?? { project, host: '', variables: [] });
  const [{ busy, error, plan, planned }, setResult] = useState({});
  const set = (key, value) => {
    drafts().set(address, { ...form, [key]: value });
    setForm(drafts().get(address));
  };
  const text = (key) => ({ ...verbatim, name: key, value: form[key], onInput: (e) => set(key, e.target.value) });

  const request = () => ({
    template: fullName,
    project: form.project,
    host: form.host,
    variables: valuesOf(form.variables),
  });
  const attempt = (work) => async (event) => {
    event.preventDefault();
    setResult({ busy: true });
    setResult(await work().catch((err) => ({ error: err.message })));
  };
  const preview = attempt(async () => {
    const result = await call('POST', '/deploys/template?dry_run=true', request());
    return { plan: result.plan, planned: form };
  });
  const deploy = attempt(async () => {
    const { deploy } = await call('POST', '/deploys/template', request());
    drafts().delete(address); // the project has stored the variables
    if (location.pathname === address) go(pageOf(deploy.project, deploy.id));
    return {};
  });

  return html`<form class="card pad" onSubmit=${deploy}>
    <fieldset>
      <legend>Deploy</legend>
      <label class="field">Project <span class="hint">A new one</span><input required ...${text('project')} /></label>
      <label class="field">Host<input placeholder="a name in the cluster's domain" ...${text('host')} /></label>
      <span class="hint"
        >Passwords are generated unless you set them. You'll find them on the project's Variables tab.</span
      >
      <${Variables} project=${form.project} list=${form.variables} set=${(list) => set('variables', list)} />
      ${error && html`<div class="note bad lines" role="alert">${error}</div>`}
      ${planned === form && html`<${Plan} plan=${plan} />`}
      <div class="row">
        <button class="primary" disabled=${busy}>Deploy</button>
        <button type="button" disabled=${busy} onClick=${preview}>Show the plan</button>
        <span class="muted" role="status">${busy && 'Planning…'}</span>
      </div>
    </fieldset>
  </form>`;
}
