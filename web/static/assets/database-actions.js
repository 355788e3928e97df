// The dialogs that create, bind, upgrade, restore and remove databases.
import { html } from './lib.js';
import { app, call, get, lines } from './api.js';
import { projectOf, shortName, sortedApps, store } from './store.js';
import { Checkbox, Choice, Field, ask, projectInput, toast } from './ui.js';
import { shell, shortDigests } from './format.js';
import { isWithin, localTime, rfc3339, windowsOf } from './moments.js';
import { TimePicker, timeValue } from './timeline.js';

/** @returns {`/services/${string}`} */
export const servicePath = (name) => `/services/${encodeURIComponent(name)}`;

/** @returns {`/apps/${string}/services/${string}`} */
const bindingPath = (client, service) => `${app(client)}${servicePath(shortName(service))}`;
const inProject = (name, project) => (project === 'default' ? name.trim() : `${name.trim()}.${project}`);

// create adds a database to a project, and then calls done with the project's name. With isNew, the user names the project.
export async function create(project, done, { isNew = false } = {}) {
  const templates = await get('/service-templates');
  const imageFlag = (f) => f.image.trim() && ' --image ' + shell(f.image.trim());
  ask({
    title: isNew ? 'Start a project with a database' : `Add a database to ${project}`,
    action: 'Create',
    form: { project, name: 'db', template: 'postgres', image: '' },
    command: (f) =>
      `ltc database create ${shell(inProject(f.name, f.project || 'PROJECT'))} ${f.template}${imageFlag(f)}`,
    effect: "The new database gets a volume and a generated password, and only its project's apps can reach it.",
    body: (f, set) =>
      html`${isNew && html`<${Field} f=${f} s=${set} name="project" label="Project" ...${projectInput} />`}
        <${Field} f=${f} s=${set} name="name" label="Name" required />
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
        />`,
    run: async (f) => {
      await call('POST', servicePath(inProject(f.name, f.project)), { template: f.template, image: f.image.trim() });
      done(f.project);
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
    effect: "The app gets new containers with the database's URL; the data doesn't change.",
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} id="database-client" name="app" label="App" list="database-clients" required />
        <datalist id="database-clients">
          ${candidates.map((candidate) => html`<option value=${candidate} />`)}
        </datalist>`,
    details: "You can also name an app that you haven't deployed yet.",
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
    effect: "The app gets new containers without the database's URL; the data doesn't change.",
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

  return new Promise((/** @type {(value?: void) => void} */ begun, refused) => {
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
    effect: "Apps can't connect until the data is copied to a new volume; the old volume is kept.",
    body: (f, set) =>
      html`<${Field}
        f=${f}
        s=${set}
        id="database-image"
        name="image"
        label="New version or image"
        hint=${hint}
        required
      />`,
    details: 'If the upgrade fails, the old version runs again.',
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
    effect: `${shortName(name)} returns to ${shortDigests(image)} and its data of that time, without anything that was written since.`,
    details:
      `That data is in the volume ${volume}. ` +
      `The current data stays in the volume ${server.volume}, and a second rollback returns to that.`,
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
    effect: (f) =>
      f.inPlace
        ? inPlaceEffect
        : `A second database gets the data of that time; nothing changes in ${short} or its apps.`,
    body: (f, set) =>
      html`<${TimePicker}
          ranges=${recovery.windows}
          project=${projectOf(name)}
          value=${f.time}
          onChange=${(time) => set('time', time)}
        />
        <div class="stack tight" role="radiogroup" aria-label="Where to restore">
          ${option(f, set, false, 'As a second database', 'For looking at the old data, or copying rows back.')}
          ${option(f, set, true, 'In place', 'Undoes everything that was written since.')}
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
    ? 'From now on, the database keeps seven days of history, and can be restored to any second of those.'
    : "The database's history is deleted permanently; its current data doesn't change.";
  ask({
    title: `Turn ${word} point-in-time recovery for ${shortName(name)}?`,
    action: on ? 'Turn on' : 'Delete the history',
    danger: !on,
    command: `ltc database recovery ${name} ${word}`,
    effect,
    details: "The history is in the database's volume. The database doesn't restart.",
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
    effect:
      "The database and then its bound apps restart, and other copies of its URL stop working; the data doesn't change.",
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
    effect: (f) =>
      f.deleteData
        ? `${short} stops, and its data is deleted; you can bring it back for up to seven days.`
        : `${short} stops, but its data is kept, and a new database with the same name gets it back.`,
    body: (f, set) =>
      html`<${Checkbox} f=${f} s=${set} name="deleteData" label="Also delete its data" />
        ${f.deleteData && html`<${Field} f=${f} s=${set} name="confirmation" label=${`Type ${short} to confirm`} required />`}`,
    run: async (f) => {
      if (f.deleteData && f.confirmation !== short) throw new Error(`Type ${short} to confirm.`);
      await call('DELETE', `${servicePath(name)}${f.deleteData ? '?data=true' : ''}`);
      done();
      return `${short} was removed.`;
    },
  });
}
