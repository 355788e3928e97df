// The dialogs that create, bind, upgrade, restore and remove databases.
import { html } from './lib.js';
import { app, call, get, lines } from './api.js';
import { projectOf, shortName, sortedApps, store } from './store.js';
import { Checkbox, Choice, Field, ask, toast } from './ui.js';
import { shell, shortDigests } from './format.js';
import { isWithin, localTime, rfc3339, windowsOf } from './moments.js';
import { TimePicker, timeValue } from './timeline.js';

/** @returns {`/services/${string}`} */
export const servicePath = (name) => `/services/${encodeURIComponent(name)}`;

/** @returns {`/apps/${string}/services/${string}`} */
const bindingPath = (client, service) => `${app(client)}${servicePath(shortName(service))}`;
const inProject = (name, project) => (project === 'default' ? name.trim() : `${name.trim()}.${project}`);

export async function create(project, done) {
  const templates = await get('/service-templates');
  const imageFlag = (f) => f.image.trim() && ' --image ' + shell(f.image.trim());
  ask({
    title: `Add a database to ${project}`,
    action: 'Create',
    form: { name: 'db', template: 'postgres', image: '' },
    command: (f) => `ltc database create ${shell(inProject(f.name, project))} ${f.template}${imageFlag(f)}`,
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
    command: (f) => `ltc database bind ${shell(inProject(f.app || 'APP', project))} ${shortName(name)}`,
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
    command: `ltc database unbind ${shell(client)} ${shortName(name)}`,
    body: html`<p>The app gets new containers without the database's URL. The data doesn't change.</p>`,
    run: async () => {
      await call('DELETE', bindingPath(client, name));
      done();
      return `${shortName(client)} is no longer bound.`;
    },
  });
}

// changeVersion resolves when an upgrade, a restore or a rollback has begun, and rejects if it is refused.
// From then on, it calls report with { steps, running, error, outcome }. describe returns the outcome for the resulting database.
function changeVersion(
  name,
  verb,
  body,
  report,
  describe = ({ image }) => `${shortName(name)} now runs ${shortDigests(image)}.`,
) {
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
      const outcome = describe(result);
      report({ steps, outcome });
      toast(outcome);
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
    command: (f) => `ltc database upgrade ${name} ${shell(f.image.trim() || 'VERSION')}`,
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
    command: `ltc database rollback ${name}`,
    body: html`<p>
      It returns to ${shortDigests(image)}, with the data in the volume ${volume}. Anything written since that data was
      replaced isn't carried over. It stays in the volume ${server.volume}, and a second rollback returns to that.
    </p>`,
    run: () => changeVersion(name, 'rollback', {}, report),
  });
}

// restore needs a database with at least one window.
export function restore({ name, server: { recovery } }, report) {
  const short = shortName(name);
  const targetOf = (f) => (f.inPlace ? '' : f.as.trim());
  const option = (f, set, inPlace, label, hint) =>
    html`<label class="checkbox-field">
      <input
        type="radio"
        name="target"
        value=${inPlace ? 'in-place' : 'copy'}
        checked=${f.inPlace === inPlace}
        onChange=${() => set('inPlace', inPlace)}
      />
      <span>${label}</span> <span class="hint">${hint}</span>
    </label>`;
  const inPlaceEffect = `Apps can't connect until ${short} is back at that time, and its current data is kept, so you can roll back.`;

  ask({
    title: `Restore ${short}`,
    action: (f) => (f.inPlace ? `Take ${short} back` : 'Restore'),
    danger: (f) => f.inPlace,
    form: { time: timeValue(windowsOf(recovery.windows).at(-1).until), inPlace: false, as: `${short}-restored` },
    isComplete: (f) => isWithin(windowsOf(recovery.windows), f.time.at) && (f.inPlace || targetOf(f) !== ''),
    command: (f) =>
      `ltc database restore ${name} --at ${f.time.at === undefined ? 'TIME' : rfc3339(f.time.at)}` +
      (f.inPlace ? '' : ' --as ' + shell(targetOf(f) || 'NAME')),
    body: (f, set) =>
      html`<${TimePicker}
          ranges=${recovery.windows}
          project=${projectOf(name)}
          value=${f.time}
          onChange=${(time) => set('time', time)}
        />
        <div class="stack tight" role="radiogroup" aria-label="Where to restore">
          ${option(f, set, false, 'As a second database', `Nothing changes in ${short}, and no app uses the new one.`)}
          ${option(f, set, true, 'In place', inPlaceEffect)}
        </div>
        ${!f.inPlace && html`<${Field} f=${f} s=${set} name="as" label="Name of the second database" required />`}`,
    run: (f) => {
      const outcome = `${targetOf(f) || short} has ${f.inPlace ? 'its data' : `the data of ${short}`} as of ${localTime(f.time.at)}.`;
      return changeVersion(name, 'restore', { at: rfc3339(f.time.at), as: targetOf(f) }, report, () => outcome);
    },
  });
}

export function setRecovery({ name }, on, done) {
  const word = on ? 'on' : 'off';
  const effect = on
    ? 'From now on, it keeps seven days of history in its volume, and can be restored to any second of those.'
    : "The history in its volume is deleted, and that can't be undone. Its current data doesn't change.";
  ask({
    title: `Turn ${word} point-in-time recovery for ${shortName(name)}?`,
    action: on ? 'Turn on' : 'Delete the history',
    danger: !on,
    command: `ltc database recovery ${name} ${word}`,
    body: html`<p>${effect} The database doesn't restart.</p>`,
    run: async () => {
      await call('PUT', `${servicePath(name)}/recovery`, { on });
      done();
      return `Point-in-time recovery is ${word} for ${shortName(name)}.`;
    },
  });
}

export function changePassword({ name }, report) {
  ask({
    title: `Give ${shortName(name)} a new password?`,
    action: 'Change the password',
    command: `ltc database password ${name}`,
    body: html`<p>
      The database restarts, and then the apps that are bound to it. Other copies of its URL stop working.
    </p>`,
    run: () => changeVersion(name, 'password', {}, report, () => `${shortName(name)} has a new password.`),
  });
}

export function remove({ name }, done) {
  const short = shortName(name);
  ask({
    title: `Remove ${short}?`,
    action: 'Remove',
    danger: true,
    form: { deleteData: false, confirmation: '' },
    command: (f) => `ltc database remove ${name}${f.deleteData ? ' --delete-data' : ''}`,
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
      await call('DELETE', `${servicePath(name)}${f.deleteData ? '?data=true' : ''}`);
      done();
      return `${short} was removed.`;
    },
  });
}
