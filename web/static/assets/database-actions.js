// The dialogs that create, bind, upgrade and remove databases.
import { html } from './lib.js';
import { app, call, get, lines } from './api.js';
import { projectOf, shortName, sortedApps, store } from './store.js';
import { Checkbox, Choice, Field, ask, toast } from './ui.js';
import { shell, shortDigests } from './format.js';

export const servicePath = (name) => '/services/' + encodeURIComponent(name);

const bindingPath = (client, service) => app(client) + servicePath(shortName(service));
const inProject = (name, project) => (project === 'default' ? name.trim() : `${name.trim()}.${project}`);

export async function create(project, done) {
  const templates = await get('/service-templates');
  const imageFlag = (f) => f.image.trim() && ' --image ' + shell(f.image.trim());
  ask({
    title: `Add a database to ${project}`,
    action: 'Create',
    form: { name: 'db', template: 'postgres', image: '' },
    command: (f) => `ltc service create ${shell(inProject(f.name, project))} ${f.template}${imageFlag(f)}`,
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} name="name" label="Name" required />
        <${Choice}
          f=${f}
          s=${set}
          name="template"
          label="Engine"
          options=${templates.map((t) => [t.name, t.description])}
        />
        <${Field}
          f=${f}
          s=${set}
          id="database-image"
          name="image"
          label="Version or image"
          hint="Optional"
          placeholder=${templates.find((t) => t.name === f.template).image}
        />
        <p>It gets a volume and a generated password, and only this project's apps can reach it.</p>`,
    run: async (f) => {
      await call('POST', servicePath(inProject(f.name, project)), { template: f.template, image: f.image.trim() });
      done();
      return `${f.name} is starting.`;
    },
  });
}

export function bind({ name, used_by }, done) {
  const project = projectOf(name);
  const isCandidate = ({ spec }) =>
    projectOf(spec.name) === project && !spec.service_template && !used_by.includes(spec.name);
  const candidates = sortedApps()
    .filter(isCandidate)
    .map((a) => shortName(a.spec.name));
  ask({
    title: `Bind an app to ${shortName(name)}`,
    action: 'Bind',
    form: { app: candidates.length === 1 ? candidates[0] : '' },
    command: (f) => `ltc service bind ${shell(inProject(f.app || 'APP', project))} ${shortName(name)}`,
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} id="database-client" name="app" label="App" list="database-clients" required />
        <datalist id="database-clients">${candidates.map((candidate) => html`<option value=${candidate} />`)}</datalist>
        <p>
          The app gets new containers with the database's URL. You can also name an app that you haven't deployed yet.
        </p>`,
    run: async (f) => {
      const client = inProject(f.app, project);
      const { deferred, variable } = await call('PUT', bindingPath(client, name), {});
      done();

      const setsItself = store.apps.get(client)?.spec?.env?.includes(variable);
      if (setsItself) return `${f.app} is bound, but keeps its own ${variable} until you remove that variable.`;
      return deferred ? `There is no app ${f.app} yet. It will get ${variable}.` : `${f.app} gets ${variable}.`;
    },
  });
}

export function unbind({ name }, client, done) {
  ask({
    title: `Unbind ${shortName(client)} from ${shortName(name)}?`,
    action: 'Unbind',
    danger: true,
    command: `ltc service unbind ${shell(client)} ${shortName(name)}`,
    body: html`<p>The app gets new containers without the database's URL. The data doesn't change.</p>`,
    run: async () => {
      await call('DELETE', bindingPath(client, name));
      done();
      return `${shortName(client)} is no longer bound.`;
    },
  });
}

// changeVersion resolves when an upgrade or a rollback has begun, and rejects if it is refused.
// From then on, it calls report with { steps, running, error }.
function changeVersion(name, verb, body, report) {
  const steps = [];
  let result;

  return new Promise((begun, refused) => {
    const receive = (values) => {
      steps.push(...values.flatMap((value) => value.step ?? value.output_line ?? []));
      result = values.at(-1).result;
      report({ steps, running: true });
      begun();
    };
    const finish = () => {
      if (!result) throw new Error('The connection was lost. The page Operations says how it has ended.');
      report({ steps });
      const outcome = verb === 'password' ? 'has a new password' : `now runs ${shortDigests(result.image)}`;
      toast(`${shortName(name)} ${outcome}.`);
    };
    const fail = (err) => {
      if (!steps.length) return refused(err);
      report({ steps, error: err.message });
      toast(`The ${verb === 'password' ? 'new password' : verb} of ${shortName(name)} has failed: ${err.message}`);
    };

    lines(`${servicePath(name)}/${verb}`, undefined, receive, body)
      .then(finish)
      .catch(fail);
  });
}

export function upgrade({ name, server }, report) {
  const hint = `It now runs ${shortDigests(server.image)}`;
  ask({
    title: `Upgrade ${shortName(name)}`,
    action: 'Upgrade',
    form: { image: '' },
    command: (f) => `ltc service upgrade ${name} ${shell(f.image.trim() || 'VERSION')}`,
    body: (f, set) =>
      html`<${Field}
          f=${f}
          s=${set}
          id="database-image"
          name="image"
          label="New version or image"
          hint=${hint}
          required
        />
        <p>
          The data is copied to a new volume, and apps can't connect until that's done. The old volume is kept. If the
          upgrade fails, the old version runs again.
        </p>`,
    run: (f) => changeVersion(name, 'upgrade', { image: f.image.trim() }, report),
  });
}

export function rollBack({ name, server }, report) {
  const [{ image, volume }] = server.kept;
  ask({
    title: `Roll back ${shortName(name)}?`,
    action: 'Roll back',
    danger: true,
    command: `ltc service rollback ${name}`,
    body: html`<p>
      It returns to ${shortDigests(image)}, with the data in the volume ${volume}. Anything written since the version
      changed isn't carried over. It stays in the volume ${server.volume}, and a second rollback returns to that.
    </p>`,
    run: () => changeVersion(name, 'rollback', {}, report),
  });
}

export function changePassword({ name }, report) {
  ask({
    title: `Give ${shortName(name)} a new password?`,
    action: 'Change the password',
    command: `ltc service password ${name}`,
    body: html`<p>
      The database restarts, and then the apps that are bound to it. Other copies of its URL stop working.
    </p>`,
    run: () => changeVersion(name, 'password', {}, report),
  });
}

export function remove({ name }, done) {
  const short = shortName(name);
  ask({
    title: `Remove ${short}?`,
    action: 'Remove',
    danger: true,
    form: { deleteData: false, confirmation: '' },
    command: (f) => `ltc service remove ${name}${f.deleteData ? ' --delete-data' : ''}`,
    body: (f, set) =>
      html`<div>
          ${
            f.deleteData
              ? "All its volumes are deleted. This can't be undone."
              : 'Its data is kept, and a new database with the same name gets it back.'
          }
        </div>
        <${Checkbox} f=${f} s=${set} name="deleteData" label="Also delete its data" />
        ${f.deleteData && html`<${Field} f=${f} s=${set} name="confirmation" label=${`Type ${short} to confirm`} required />`}`,
    run: async (f) => {
      if (f.deleteData && f.confirmation !== short) throw new Error(`Type ${short} to confirm.`);
      await call('DELETE', servicePath(name) + (f.deleteData ? '?data=true' : ''));
      done();
      return `${short} was removed.`;
    },
  });
}
