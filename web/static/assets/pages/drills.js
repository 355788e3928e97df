// A project's restore drills.
import { html } from '../lib.js';
import { call } from '../api.js';
import { Facts, Icon, Section, ask } from '../ui.js';
import { AppCommand, Schedule, appNames, askJob, runJob, scheduleText, scriptOf } from '../data-forms.js';
import { isAdmin, mayChange } from '../session.js';
import { moment, shell } from '../format.js';

/** @returns {`/projects/${string}/drill`} */
const drillPath = (project) => `/projects/${project}/drill`;
const drillCommand = (project) => 'ltc volume backups drill --project ' + project;

export function Drills({ project, status, hasBackup, load }) {
  const drill = status.drills?.find((d) => d.project === project) ?? { project };
  const hasSettings = !!(drill.cron || drill.check);
  const isLocked = hasSettings && !drill.project_owned && !isAdmin();
  const buttons = html`${
    !isLocked &&
    html`<button onClick=${() => edit(drill, load)}>
      <${Icon} name="CalendarClock" />${hasSettings ? 'Change drills' : 'Schedule drills'}
    </button>`
  }
  ${hasBackup && html`<button disabled=${drill.running} onClick=${() => run(project, load)}><${Icon} name="Play" />Run a drill</button>`}`;
  const rows = [
    ['Result', html`<${Result} drill=${drill} />`],
    ['Last passed', drill.passed_at && `${moment(drill.passed_at)}, with the backup of ${moment(drill.backup_at)}`],
    ['Also restored', drill.moment_at && `The moment ${moment(drill.moment_at)}, by point-in-time recovery`],
    [
      'Schedule',
      html`${drill.cron ? scheduleText(drill.cron) : 'On request'}
      ${isLocked && html`<span class="hint">Only an admin can change it.</span>`}`,
    ],
    [
      'Next drill',
      drill.paused ? 'Paused until the project has apps and a backup plan' : drill.next_at && moment(drill.next_at),
    ],
    ['Check', drill.check && html`<code>${scriptOf(drill.check)}</code> in ${drill.check.app}`],
  ];
  return html`<${Section}
    title="Restore drills"
    sub="A drill proves that the newest backup works, in a temporary fork."
    actions=${mayChange() && buttons}
  >
    <${Facts} rows=${rows} />
  <//>`;
}

/** @param {{ drill: API.Drill }} props */
function Result({ drill: { running, error, fork, passed_at } }) {
  if (running) return html`<span class="tag warn">running</span>`;
  if (error)
    return html`<span class="tag bad">failed</span> ${error}
      ${fork && html`<div><a href=${'/projects/' + fork}>Inspect its fork</a></div>`}`;
  return passed_at ? html`<span class="tag ok">passed</span>` : 'No drill has run yet.';
}

function edit({ project, cron, check }, done) {
  const checkOf = (f) => (scriptOf(f.check).trim() ? f.check : undefined);
  const checkFlag = (f) => (checkOf(f) ? shell(`${f.check.app}=${scriptOf(f.check)}`) : 'none');
  ask({
    title: `Restore drills of ${project}`,
    action: 'Save',
    form: { cron: cron ?? (check ? '' : '@weekly'), check: check ?? { app: appNames(project)[0] } },
    command: (f) => `${drillCommand(project)} --every ${shell(f.cron || 'off')} --check ${checkFlag(f)}`,
    effect: (f) =>
      !f.cron && !checkOf(f)
        ? 'Drills only run on request, and the results of earlier ones are cleared.'
        : `Each drill tries the newest backup in a fork; nothing changes in ${project}.`,
    body: (f, set) =>
      html`<${Schedule} f=${f} s=${set} name="cron" none="Only on request" />
        <fieldset class="field-group">
          <legend>Check (optional)</legend>
          <span class="hint"
            >It runs in the app's shell once the fork is healthy, and must exit with 0. A good check writes something,
            and looks for a recent row.</span
          >
          <${AppCommand}
            project=${project}
            value=${f.check}
            set=${(value) => set('check', value)}
            placeholder="./check-restore.sh"
          />
        </fieldset>`,
    run: async (f) => {
      await call('PUT', drillPath(project), { cron: f.cron, check: checkOf(f) });
      done();
      return 'The drill settings are saved.';
    },
  });
}

function run(project, done) {
  askJob({
    title: 'Run a restore drill',
    action: 'Run drill',
    command: drillCommand(project),
    effect: `The newest backup is tried in a temporary fork; nothing changes in ${project}.`,
    details:
      "The drill waits until the fork's apps are healthy, runs your check if you have one, and removes the fork.",
    run: async (_, report) => {
      const { passed } = await runJob(drillPath(project), {}, 'passed', report);
      return `The backup of ${moment(passed.backup_at)} passed its drill.`;
    },
    done,
  });
}
