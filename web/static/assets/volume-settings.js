// The dialogs for the snapshot schedule, copies and failover of volumes.
import { html } from './lib.js';
import { call, get, projectPath } from './api.js';
import { Checkbox, Choice, Field, ask, showError } from './ui.js';
import { Schedule, Warnings, askJob, runJob } from './data-forms.js';
import { store } from './store.js';
import { volumeNames, volumePath } from './volume-lists.js';
import { moment, shell, volumeName } from './format.js';

// Each setting has its option of 'ltc volume set', and a function that writes its value for that.
const flags = {
  snapshots: ['snapshots', (on) => (on ? 'on' : 'off')],
  snapshot_schedule: ['snapshot-every', (cron) => shell(cron || 'off')],
  keep_snapshots: ['keep-snapshots', String],
  copies: ['copies', String],
  auto_failover: ['failover', (auto) => (auto ? 'auto' : 'manual')],
};
const off = { snapshots: false, snapshot_schedule: '', copies: 0, auto_failover: false };
const copyOptions = [
  [0, 'None'],
  [1, 'On 1 other machine'],
  [2, 'On 2 other machines'],
];

// changeVolumeSettings edits the settings of a single volume.
/** @param {API.VolumeStatus} v */
export const changeVolumeSettings = (v, done) =>
  edit({
    subject: volumeName(v),
    argument: volumeName(v),
    scope: { volumes: [v.id] },
    current: v.policy,
    canInherit: !!v.settings,
    note: "What you change here overrides the project's settings.",
    done,
  });

// changeProjectVolumeSettings edits the settings for all volumes of a project. The form starts with those in proposed.
export async function changeProjectVolumeSettings(project, done, proposed) {
  try {
    const [cluster, own] = await Promise.all([get('/volume-settings'), get(projectPath(project))]);
    const current = { ...cluster, ...own.volume_settings };
    if (current.auto_failover) current.copies ??= 1;
    current.snapshots ||= !!(current.snapshot_schedule || current.copies || current.size_mb);
    const note =
      "This also applies to future volumes. A volume's own settings, and those in its app's file, come first.";
    edit({ subject: project, argument: '--project ' + project, scope: { project }, current, proposed, note, done });
  } catch (err) {
    showError(err);
  }
}

// changeOf returns only what the user has changed, so that the other settings stay inherited.
function changeOf(f, before) {
  if (f.inherit) return { set: {}, inherit: Object.values(flags).map(([flag]) => flag) };

  const on = {
    ...f,
    keep_snapshots: f.keep_snapshots && Number(f.keep_snapshots),
    auto_failover: f.auto_failover && f.copies > 0,
  };
  const after = f.snapshots ? on : { ...before, ...off };
  const changed = Object.keys(flags).filter((key) => after[key] !== before[key]);
  const set = Object.fromEntries(changed.map((key) => [key, after[key]]));
  if (set.keep_snapshots !== '') return { set, inherit: [] };

  delete set.keep_snapshots;
  return { set, inherit: ['keep-snapshots'] };
}

const flagsOf = ({ set, inherit }) =>
  [
    ...Object.entries(set).map(([key, value]) => `--${flags[key][0]} ${flags[key][1](value)}`),
    ...inherit.map((flag) => `--${flag} inherit`),
  ].join(' ');

function edit({ subject, argument, scope, current, proposed = {}, canInherit = false, note, done }) {
  const before = { ...off, keep_snapshots: '', ...current };
  const options = (f) => flagsOf(changeOf(f, before));
  let refused; // the options that the brain has refused because they would delete snapshots
  const needsConsent = (f) => options(f) === refused;
  ask({
    title: `Snapshots and copies of ${subject}`,
    action: 'Save',
    form: { ...before, ...proposed },
    command: (f) => options(f) && `ltc volume set ${argument} ${options(f)}`,
    effect: (f) =>
      f.snapshots && !before.snapshots
        ? 'The apps restart once while their volumes are converted, and a busy database gets two to three times slower.'
        : "The new settings apply from now on, and the current data doesn't change.",
    body: (f, set) => {
      const change = (key, value) => {
        set(key, value);
        set('consent', false);
      };
      return html`${canInherit && html`<${Checkbox} f=${f} s=${change} name="inherit" label="Use the project's settings again" />`}
      ${!f.inherit && html`<${Settings} f=${f} s=${change} />`}
      ${needsConsent(f) && html`<${Checkbox} f=${f} s=${set} name="consent" label="Delete these snapshots permanently" />`}`;
    },
    details: note,
    run: async (f) => {
      if (!options(f)) return 'Nothing has changed.';
      try {
        await call('PATCH', '/volume-settings', { ...scope, ...changeOf(f, before), delete_snapshots: !!f.consent });
      } catch (err) {
        if (err.status === 409) refused = options(f);
        throw err;
      }
      done();
      return 'The settings are saved.';
    },
  });
}

function Settings({ f, s }) {
  const aboutCopies =
    store.cells.size > 1
      ? 'A copy is seconds behind, and can take over if the machine is lost.'
      : 'Copies need a second machine, and this cluster has only one.';
  return html`<${Checkbox} f=${f} s=${s} name="snapshots" label="Take snapshots" hint="Copies need snapshots, too." />
    ${
      f.snapshots &&
      html`<${Schedule} f=${f} s=${s} name="snapshot_schedule" none="Only before updates, and on request" />
        <${Field}
          f=${f}
          s=${s}
          name="keep_snapshots"
          label="Automatic snapshots to keep"
          type="number"
          min="1"
          placeholder="default"
        />
        <${Choice} f=${f} s=${s} name="copies" label="Copies" hint=${aboutCopies} options=${copyOptions} />
        ${
          f.copies > 0 &&
          html`<${Checkbox}
            f=${f}
            s=${s}
            name="auto_failover"
            label="Fail over automatically"
            hint="The last seconds of writes may be lost. To survive the loss of any machine, the cluster needs three brains."
          />`
        }`
    }`;
}

// failOver says what would be lost if a copy took over from a volume's cell, and offers to do that.
export async function failOver(v, done) {
  const path = /** @type {const} */ (`${volumePath(v)}/failover`);
  const plan = await get(path).catch((err) => void showError(err));
  if (!plan) return;
  askJob({
    title: `Fail over to ${plan.to}?`,
    action: 'Fail over',
    danger: true,
    command: `ltc volume failover ${volumeName(v)} --to ${shell(plan.to)}`,
    effect:
      `${volumeNames(plan.volumes)} can continue with the copy on ${plan.to}, ` +
      `but everything that was written after ${moment(plan.current_at)} is lost.`,
    body: () => html`<${Warnings} list=${plan.warnings ?? []} />`,
    details: `If ${plan.from} comes back, its newer data is kept as a stranded snapshot.`,
    run: async () => {
      await runJob(path, { cell: plan.to, current_at: plan.current_at }, 'to');
      return `${volumeNames(plan.volumes)} failed over to ${plan.to}.`;
    },
    done,
  });
}
