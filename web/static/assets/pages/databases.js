// The databases of a project: services that were created from a template. Their passwords never reach the browser.
import { html } from '../lib.js';
import { app, call, get } from '../api.js';
import { projectOf, shortName } from '../store.js';
import { usePolled } from '../watched.js';
import { Field, Table, ask, toast } from '../ui.js';
import { mayChange } from '../session.js';
import { shell } from '../format.js';

const dots = { ready: 'ok', failing: 'bad', stopped: 'muted' };
const inProject = (name, project) => (project === 'default' ? name.trim() : `${name.trim()}.${project}`);
const pathOf = (name) => '/services/' + encodeURIComponent(name);

export function Databases({ project }) {
  const [{ value, error }, load] = usePolled('/services'),
    list = value?.filter((s) => s.server && projectOf(s.name) === project);
  if (error && !list) return html`<div class="note bad section" role="alert">${error}</div>`;
  if (!list || (!list.length && !mayChange())) return null;
  const add = () => create(project, load).catch((e) => toast(e.message));
  return html`<div class="section">
      <h2>Databases</h2>
      ${mayChange() && html`<button class="quiet" onClick=${add}>Add a database</button>`}
    </div>
    ${
      list.length
        ? html`<${Table}
            label="Databases"
            columns=${['Database', 'State', 'Image', 'Bound to', mayChange() && 'Actions']}
          >
            ${list.map((s) => html`<${Database} key=${s.name} service=${s} done=${load} />`)}
          <//>`
        : html`<p class="muted">Add PostgreSQL, MariaDB, Valkey or Redis, and bind an app to give it the URL.</p>`
    }`;
}

function Database({ service, done }) {
  const { name, server, used_by } = service;
  return html`<tr>
    <td><a class="appname" href=${'/apps/' + name}>${shortName(name)}</a></td>
    <td class="nowrap"><span class="dot ${dots[server.state] ?? 'warn'}"></span> ${server.state}</td>
    <td>
      <code class="clip" title=${server.image}>${server.image}</code>
      ${server.kept?.map((v) => html`<div class="small muted">The volume ${v.volume} keeps the data of ${v.image}.</div>`)}
    </td>
    <td>${used_by.map(shortName).join(', ') || '–'}</td>
    ${
      mayChange() &&
      html`<td class="nowrap">
        <button class="quiet" onClick=${() => bind(service, 'bind', done)}>Bind</button>
        ${
          used_by.length
            ? html`<button class="quiet" onClick=${() => bind(service, 'unbind', done)}>Unbind</button>`
            : html`<button class="quiet" onClick=${() => remove(service, done)}>Remove</button>`
        }
      </td>`
    }
  </tr>`;
}

async function create(project, done) {
  const templates = await get('/service-templates');
  ask({
    title: `Add a database to ${project}`,
    action: 'Create',
    form: { name: 'db', template: 'postgres', image: '' },
    command: (f) =>
      `ltc service create ${shell(inProject(f.name, project))} ${f.template}${f.image && ' --image ' + shell(f.image)}`,
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} name="name" label="Name" required />
        <label class="field">
          Engine
          <select value=${f.template} onChange=${(e) => set('template', e.target.value)}>
            ${templates.map((t) => html`<option value=${t.name}>${t.description}</option>`)}
          </select>
        </label>
        <${Field}
          f=${f}
          s=${set}
          name="image"
          label="Image"
          placeholder=${templates.find((t) => t.name === f.template).image}
        />`,
    run: async (f) => {
      await call('POST', pathOf(inProject(f.name, project)), { template: f.template, image: f.image.trim() });
      done();
      return `${f.name} is starting.`;
    },
  });
}

// bind asks for an app, and then binds or unbinds it, as verb says.
function bind({ name, used_by }, verb, done) {
  const binds = verb === 'bind',
    client = (f) => inProject(f.app, projectOf(name));
  ask({
    title: binds ? `Bind an app to ${shortName(name)}` : `Unbind an app from ${shortName(name)}`,
    action: binds ? 'Bind' : 'Unbind',
    form: { app: binds ? '' : shortName(used_by[0]) },
    command: (f) => `ltc service ${verb} ${f.app ? shell(client(f)) : 'APP'} ${shortName(name)}`,
    body: (f, set) => html`<${Field} f=${f} s=${set} name="app" label="App" hint="It gets new containers." required />`,
    run: async (f) => {
      const path = app(client(f)) + pathOf(shortName(name)),
        { deferred, variable } = await (binds ? call('PUT', path, {}) : call('DELETE', path));
      done();
      if (!binds) return `${f.app} is no longer bound.`;
      return deferred ? `There is no app ${f.app} yet. It will get ${variable}.` : `${f.app} gets ${variable}.`;
    },
  });
}

function remove({ name }, done) {
  ask({
    title: `Remove ${shortName(name)}?`,
    action: 'Remove',
    danger: true,
    command: () => `ltc service remove ${name}`,
    body: () => html`<p>Its data is kept, and a new database with the same name gets it back.</p>`,
    run: async () => {
      await call('DELETE', pathOf(name));
      done();
      return `${shortName(name)} was removed.`;
    },
  });
}
