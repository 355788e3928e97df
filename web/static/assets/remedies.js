// The brain gives advice as ltc commands. This table says which page or dialog does the same in the dashboard.
// That includes the remedies of errors. A button sends an ordinary request with the user's own rights.
// TestDashboardSaysWhy checks that it covers the commands of all alerts and problems.
import { app, call, complete, get } from './api.js';
import { projectOf, store } from './store.js';
import { ask } from './ui.js';
import { isAdmin, mayChange } from './session.js';

const link = (label, href) => ({ label, href });
const linkToForm = (label, href, detail) => ({ label, href, detail, allowed: mayChange });
const forAdmins = (remedy) => ({ ...remedy, allowed: isAdmin });

// action is a button that says its effect, and asks for confirmation before it calls request.
function action(label, effect, request, { danger = false, details = '' } = {}) {
  const open = (command, done) => {
    const run = async () => {
      await request();
      done?.();
      return 'Done.';
    };
    ask({ title: label, action: label, danger, command, effect, details, run });
  };
  return { label, open, allowed: mayChange };
}

function diagnosis(name, { rule }) {
  if (store.apps.has(name)) return link(`Diagnosis of ${name}`, `/apps/${name}`);
  const isMachine = store.cells.has(name) || rule === 'machine-lost';
  return link(`Diagnosis of ${name}`, isMachine ? `/cells/${name}` : `/tasks/${name}`);
}

const logs = (name) => link('Logs', store.apps.has(name) ? `/apps/${name}/logs` : `/tasks/${name}`);
const backups = (project) => link('Backups', project ? `/projects/${project}/data` : '/backups');
const settings = (label) => (name, detail) => linkToForm(label, `/apps/${name}/settings`, detail);
/** @type {<P extends string>(path: Path<'POST', P>, body?: RequestBody<'POST', P>) => () => Promise<unknown>} */
const post = (path, body) => () => call('POST', path, body);
/** @type {<P extends string>(path: Path<'DELETE', P>) => () => Promise<unknown>} */
const remove = (path) => () => call('DELETE', path);

const updateImage = (name, image) =>
  action('Update', `${name} gets the new image, and if that doesn't start, the old one comes back.`, async () => {
    const { app: current } = await get(app(name));
    await call('PUT', app(name), { app: { ...current, image: image ?? current.image }, pull: true });
  });

const restoreData = (name) =>
  action(
    'Roll back with the data',
    `The data of ${name} goes back to before the update, without what was written since.`,
    post(`${app(name)}/rollback`, { data: 'restore', if_waiting: true }),
    { danger: true },
  );

const restorePart = (name, part) =>
  action(
    'Roll back that part',
    `Only ${part} goes back to before the update, without what was written since.`,
    post(`${app(name)}/rollback`, { data: 'restore', only: part.split(',') }),
    { danger: true },
  );

const keepData = (name) =>
  action(
    'Roll back and keep the data',
    `The old version of ${name} starts on the data that the update has changed.`,
    post(`${app(name)}/rollback`, { data: 'keep' }),
    { danger: true },
  );

const restart = (name, index) =>
  action(
    'Restart',
    `${name} gets new containers; only files outside volumes are lost.`,
    post(`${app(name)}/restart`, { index }),
  );

const removeCell = (id) =>
  action(
    `Remove ${id}`,
    'The cell leaves the cluster, and the volumes on it are unavailable until it joins again with a new token.',
    post(`/cells/${id}/revoke`),
    { danger: true },
  );

const removeBrain = (name) =>
  action(
    `Remove the brain ${name}`,
    "It no longer votes, but its machine keeps a copy of the cluster's state and keys.",
    remove(`/brains/${name}`),
    { danger: true },
  );

const checkBackups = (scope) =>
  action('Check the backups', 'All backups are read back, which can take a while.', () =>
    complete('/backup-checks', scope),
  );

const cancelOperation = (id) =>
  action(
    'Cancel the operation',
    'It stops, and undoes what it can; Operations then says what it has left.',
    post(`/operations/${id}/cancel`),
    { danger: true },
  );

const projectPage = (label, tab) => (project) => link(label, `/projects/${project}/${tab}`);

const placeholders = {
  NAME: '([a-z0-9][a-z0-9.-]*)', // not the APP of an example
  MACHINE: '(\\w[\\w.-]*)',
};

// Each row has a pattern for the arguments of ltc, and a function of the pattern's groups and the context. The first match counts.
/** @type {[string, Function][]} */
const rows = [
  ['explain MACHINE(?:/\\d+)?', diagnosis],
  ['logs NAME(?: .*)?', logs],
  ['status NAME(?: .*)?', (name) => link(`Status of ${name}`, `/apps/${name}`)],
  ['events NAME(?: .*)?', (name) => link('Events', `/apps/${name}/events`)],
  ['app top(?: .*)?', () => link('Usage of all apps', '/apps')],
  ['app revisions NAME', (name) => link('Revisions', `/apps/${name}/revisions`)],
  ['rollback NAME --restore-data', restoreData],
  ['rollback NAME --restore-data --only (\\S+)', restorePart],
  ['rollback NAME --keep-data', keepData],
  ['rollback NAME', (name) => linkToForm('Roll back', `/apps/${name}/revisions`)],
  ['start NAME', (name) => action(`Start ${name}`, 'Its instances start again.', post(`${app(name)}/start`))],
  ['restart NAME', (name) => restart(name)],
  ['restart NAME -i (\\d+)', (name, index) => restart(name, Number(index))],
  ['scale NAME (\\d+)', settings('Change the scale')],
  ['update NAME --pull', (name) => updateImage(name)],
  ['update NAME --image ([a-z0-9]\\S*)', updateImage],
  ['update NAME --image IMAGE', (name) => settings('Change the image')(name)],
  ['update NAME (?:-- .*|--image-command)', (name) => settings('Change the command')(name)],
  ['update NAME -m (\\S+)', settings('Change the memory')],
  ['update NAME -d (\\S+)', settings('Change the disk limit')],
  ['update NAME (?:…|--help.*)', (name) => settings('Change the settings')(name)],
  [
    'update NAME (--add-route .*)',
    (name, flags) => linkToForm('Change the route', `/projects/${projectOf(name)}/domains`, flags),
  ],
  ['update NAME (.*?)(?: --no-wait .*)?', settings('Change the settings')],

  ['run \\S+', () => linkToForm('Run a task', '/tasks')],
  ['task (?:show|cancel) NAME', (name) => link(`Task ${name}`, `/tasks/${name}`)],
  ['schedules(?: .*)?|schedule (?:show|run) .*', () => link('Schedules', '/schedules')],

  ['operations|operation show NAME', () => link('Operations', '/operations')],
  ['operation cancel NAME', cancelOperation],

  ['list', () => link('Apps', '/apps')],
  ['list --project NAME', (project) => link(`Project ${project}`, `/projects/${project}`)],
  ['project allow NAME .*', (project) => forAdmins(link('Permissions', `/projects/${project}/settings`))],
  ['fork (?:show|refresh|remove) NAME', (name) => link(`Fork ${name}`, `/projects/${name}`)],
  ['fork add NAME .*', projectPage('Forks', 'forks')],
  [
    '(?:database|service) (?:show|rollback|upgrade|restore|recovery) NAME(?: .*)?',
    (name) => link('Databases', `/projects/${projectOf(name)}`),
  ],
  ['catalog (?:list|search|add --help)', () => link('Catalogue', '/catalog')],
  ['token list|ssh-key list', () => link('Account', '/account')],

  ['release show NAME', (id, { project }) => project && link('Open the release', `/projects/${project}/deploys/${id}`)],
  [
    'repository sync NAME',
    (project) =>
      action(
        'Check the repository',
        'If it has a new commit, that is deployed.',
        post(`/repositories/${project}/sync`),
      ),
  ],
  [
    'repository remove NAME',
    (project) =>
      action(
        'Remove the repository',
        "The apps keep running, but the repository's credentials are deleted, and its previews expire.",
        remove(`/repositories/${project}`),
        { danger: true },
      ),
  ],

  ['volume failover .*', () => linkToForm('Fail over', '/volumes')],
  ['volumes|volume (?:snapshots|set) .*', () => link('Volumes', '/volumes')],
  ['volume backups --project NAME', backups],
  ['volume backups check --project NAME', (project) => checkBackups({ project })],
  ['volume backups check --cluster', () => forAdmins(checkBackups({ cluster: true }))],
  ['volume (?:backup|backups drill) --project NAME(?: .*)?', backups],
  ['volume backup .*', ({ project }) => backups(project)],
  ['volume backups(?: passphrase| location .*)?', () => backups()],

  [
    'alert test NAME',
    (name) => action('Send a test message', `It goes to ${name}.`, post(`/alert-receivers/${name}/test`)),
  ],
  [
    'alert receiver remove NAME',
    (name) =>
      action(`Remove ${name}`, 'It gets no more messages.', remove(`/alert-receivers/${name}`), { danger: true }),
  ],

  ['doctor', () => link('Doctor', '/doctor')],
  ['cells|cell list', () => link('Cells', '/cells')],
  ['brains', () => link('Brains', '/cells')],
  ['cell token.*', () => forAdmins(link('Add a machine', '/add-machine'))],
  ['cell drain MACHINE', (id) => forAdmins(link(`Drain ${id}`, `/cells/${id}`))],
  [
    'cell undrain MACHINE',
    (id) => forAdmins(action(`Undrain ${id}`, 'It can run new instances again.', remove(`/cells/${id}/drain`))),
  ],
  ['cell remove MACHINE', (id) => forAdmins(removeCell(id))],
  ['brain remove MACHINE', (name) => forAdmins(removeBrain(name))],
  ['cluster feature enable .*', () => forAdmins(link('Features', '/images'))],
];

/** @type {[RegExp, Function][]} */
const table = rows.map(([pattern, make]) => {
  const source = pattern.replace(/NAME|MACHINE/g, (word) => placeholders[word]);
  return [new RegExp(`^(?:ltc|lattice) (?:${source})$`), make];
});

// remedyFor returns the dashboard's way to do a command, or undefined if it has none. The result has a label, either an href or
// a function open(command, done), and optionally a detail and a function allowed. context may have an alert's project and rule.
export function remedyFor(command, context = {}) {
  for (const [pattern, make] of table) {
    const match = pattern.exec(command);
    if (match) return make(...match.slice(1), context);
  }
}
