// Backups on a schedule and on request. A scope is { cluster: true }, { project } or { project, volume }, and a plan
// includes its scope.
import { html } from '../lib.js';
import { call, get } from '../api.js';
import { Checkbox, Field, Table, ask } from '../ui.js';
import { Schedule, actionsColumn, askJob, runJob, scheduleText } from '../data-forms.js';
import { isAdmin, mayChange } from '../session.js';
import { isCurrent, volumePath } from '../volume-lists.js';
import { moment, shell, volumeName } from '../format.js';

const retention = [
  ['keep', 'Newest'],
  ['keep_daily', 'Daily'],
  ['keep_weekly', 'Weekly'],
  ['keep_monthly', 'Monthly'],
];
const sameDiskWarning = 'These backups go to the disk that has the data, so both are lost if it fails.';
const proposedPlan = { cron: '@daily', keep: 7, keep_weekly: 4, keep_monthly: 6 };

const rulesOf = (plan) => retention.filter(([key]) => plan[key] > 0);
/** @param {Partial<API.BackupPlan>} scope */
const subjectOf = ({ project, volume }) => (volume ? volumeName(volume) : (project ?? 'the cluster'));

// commandOf returns the command that backs up a scope with the options in a form.
/** @param {{ project?: string, volume?: API.VolumeKey }} scope @param {{ stop?: boolean, max_pause?: string }} [options] */
function commandOf({ project, volume }, { stop, max_pause } = {}) {
  const whole = project ? '--project ' + project : '--cluster';
  const parts = [volume ? volumeName(volume) : whole, stop && '--stop', max_pause && '--max-pause ' + shell(max_pause)];
  return 'ltc volume backup ' + parts.filter(Boolean).join(' ');
}

// Plans lists backup plans. project is set on a project's page.
export function Plans({ plans, project, backups }) {
  if (!plans.length) return html`<div class="note">No backups are scheduled.</div>`;
  return html`<${Table}
    label="Backup plans"
    stacked
    columns=${['Plan for', 'Schedule', 'Keeps', 'Next backup', mayChange() && actionsColumn()]}
  >
    ${plans.map(
      (plan) =>
        html`<tr>
          <td class="main">
            ${
              plan.project && !project
                ? html`<a href=${`/projects/${plan.project}/data`}>${subjectOf(plan)}</a>`
                : subjectOf(plan)
            }
            ${plan.error && html`<div class="small bad wrap">The last backup failed: ${plan.error}</div>`}
            ${plan.same_disk && html`<div class="small warn wrap">${sameDiskWarning}</div>`}
          </td>
          <td class="nowrap" data-label="Schedule">${scheduleText(plan.cron)}</td>
          <td class="long-text" data-label="Keeps">
            ${
              rulesOf(plan)
                .map(([key, label]) => `${plan[key]} ${label.toLowerCase()}`)
                .join(', ') || 'all'
            }
          </td>
          <td class="nowrap" data-label="Next backup">${plan.next_at ? moment(plan.next_at) : '–'}</td>
          ${mayChange() && html`<td class="right nowrap actions"><${Actions} plan=${plan} backups=${backups} /></td>`}
        </tr>`,
    )}
  <//>`;
}

/** @param {Props<{ plan: API.BackupPlan }>} props */
function Actions({ plan, backups }) {
  if (!isAdmin() && !plan.project_owned) return html`<span class="hint">Only an admin can change it.</span>`;
  const label = 'the plan for ' + subjectOf(plan);
  return html`<button class="quiet" aria-label=${'Change ' + label} onClick=${() => editPlan(plan, backups)}>
      Change
    </button>
    <button class="quiet danger" aria-label=${'Turn off ' + label} onClick=${() => endPlan(plan, backups.load)}>
      Turn off
    </button>`;
}

/** @param {Partial<API.BackupPlan>} scope */
async function savePlan({ project, cluster, volume }, plan) {
  if (!volume) return call('PUT', '/backup-plans', { project, cluster, plan });

  const found = (await get('/volumes')).find((v) => isCurrent(v) && volumeName(v) === volumeName(volume));
  if (!found) throw new Error(`The volume ${volumeName(volume)} no longer exists.`);
  return call('PUT', `${volumePath(found)}/backups`, plan);
}

const optionsOf = (f) => ({ stop: f.stop, max_pause: f.max_pause?.trim() || undefined });

function Options({ f, s }) {
  return html`<details>
    <summary>Advanced</summary>
    <div class="stack tight">
      <${Checkbox}
        f=${f}
        s=${s}
        name="stop"
        label="Stop the apps instead of pausing them"
        hint="For apps that keep unsaved data in memory."
      />
      <${Field}
        f=${f}
        s=${s}
        name="max_pause"
        label="Longest pause"
        hint="Such as 1m. The backup fails if it needs longer."
        placeholder="default"
      />
    </div>
  </details>`;
}

// editPlan changes a plan, or creates one for a scope.
/** @param {API.BackupPlan} plan */
export function editPlan(plan, { warn, load }) {
  const isNew = !plan.cron;
  const keepFlags = (f) => rulesOf(f).map(([key]) => ` --${key.replace('_', '-')} ${f[key]}`);
  askJob({
    title: `Schedule backups of ${subjectOf(plan)}`,
    action: 'Save',
    form: isNew ? { ...proposedPlan, now: true } : plan,
    command: (f) => `${commandOf(plan, f)} --every ${shell(f.cron)}${keepFlags(f).join('')}`,
    effect: (f) =>
      `The apps ${f.stop ? 'stop' : 'may pause'} briefly for each backup, ` +
      `and the plan deletes its older backups unless it's set to keep them.`,
    body: (f, set) =>
      html`<${Schedule} f=${f} s=${set} name="cron" />
        <fieldset class="retention">
          <legend>Backups to keep</legend>
          ${retention.map(([key, label]) => html`<${Field} f=${f} s=${set} name=${key} label=${label} type="number" min="0" />`)}
          <span class="hint">Leave all four empty to keep everything.</span>
        </fieldset>
        ${isNew && html`<${Checkbox} f=${f} s=${set} name="now" label="Also back up now" />`}
        <${Options} f=${f} s=${set} />`,
    details:
      isAdmin() && !plan.cluster && 'Because you are an admin, only admins can change this plan or delete its backups.',
    run: async (f, report) => {
      const keep = Object.fromEntries(rulesOf(f).map(([key]) => [key, Number(f[key])]));
      await savePlan(plan, { cron: f.cron, ...keep, ...optionsOf(f) });
      if (!f.now) return 'The plan is saved.';
      try {
        return 'The plan is saved. ' + (await backUp(plan, f, report, warn));
      } catch (err) {
        throw new Error('The plan is saved, but the first backup failed: ' + err.message);
      }
    },
    done: load,
  });
}

function endPlan(plan, done) {
  ask({
    title: `Turn off the backup plan for ${subjectOf(plan)}?`,
    action: 'Turn off',
    danger: true,
    command: commandOf(plan) + ' --every off',
    effect: 'The plan makes no more backups; the existing ones are kept.',
    run: async () => {
      await savePlan(plan, { cron: '' });
      done();
      return 'The plan is turned off.';
    },
  });
}

// backUpNow offers to back up a project or the cluster, with the options of its plan.
export function backUpNow(scope, { status, warn, load }) {
  const plan = status.plans.find((p) => p.project === scope.project && !p.volume);
  askJob({
    title: `Back up ${subjectOf(scope)}`,
    action: 'Back up',
    form: optionsOf(plan ?? {}),
    command: (f) => commandOf(scope, f),
    effect: (f) => `The apps ${f.stop ? 'stop' : 'may pause'} briefly, and the backup stays until you delete it.`,
    body: (f, set) => html`<${Options} f=${f} s=${set} />`,
    run: (f, report) => backUp(scope, f, report, warn),
    done: load,
  });
}

// backUp makes a backup, and calls warn with a list of what was left out.
async function backUp(scope, f, report, warn) {
  const warnings = [];
  let hasData = false;
  const receive = (progress) => {
    if (progress.warning) warnings.push(progress.warning);
    hasData ||= !!progress.backup;
    report({ step: 'Backing up', ...progress });
  };
  await runJob('/volume-backups', { ...scope, ...optionsOf(f) }, 'complete', receive).finally(() => warn(warnings));
  return hasData ? `Backed up ${subjectOf(scope)}.` : 'There is no data to back up yet.';
}
