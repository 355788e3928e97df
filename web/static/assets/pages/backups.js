// The backups of the cluster, and a project's backups.
import { html, useState } from '../lib.js';
import { call, inProject } from '../api.js';
import { usePolled } from '../watched.js';
import { Empty, Failure, Head, Icon, Section } from '../ui.js';
import { HistoryTable, Moment, TypedConfirmation, Warnings, actionsColumn, askJob, checkTyped } from '../data-forms.js';
import { isAdmin, mayChange } from '../session.js';
import { restoreTogether } from '../restore.js';
import { groupsOf, newestFirst, projectOfVolume } from '../volume-lists.js';
import { bytes, moment, shell, volumeName } from '../format.js';
import { Plans, backUpNow, editPlan } from './backup-plans.js';
import { LocalLocation, Storage, StorageProblems, choosePassphrase } from './backup-storage.js';
import { Drills } from './drills.js';

const LIST_POLL_MS = 60000; // the list is read from the backups' server

/** @param {API.VolumeBackup} backup */
const isOfVolume = (backup) => !!backup.volume?.name && !backup.problem;
/** @param {API.VolumeBackup} backup */
const projectOfBackup = (backup) => (isOfVolume(backup) ? projectOfVolume(backup.volume) : backup.project);

/** @param {API.VolumeBackup} backup */
function sourceOf(backup) {
  if (backup.problem) return `${backup.name}: ${backup.problem}`;
  if (backup.state) return "the cluster's state";
  return backup.directory ?? volumeName(backup.volume);
}

// useBackups returns the status and the list of backups, and the warnings of the last backup that was made here.
function useBackups(project, alsoLoad) {
  const [{ value: status, error }, loadStatus] = usePolled('/backup-status');
  const [list, loadList] = usePolled(inProject('/volume-backups', project), LIST_POLL_MS);
  const [warnings, warn] = useState([]);
  const load = () => {
    loadStatus();
    loadList();
    alsoLoad?.();
  };
  return { status, error, list, warnings, warn, load };
}

// Backups is the page for the whole cluster.
export function Backups() {
  const backups = useBackups();
  const { status, error, load } = backups;
  const scope = { cluster: true };
  return html`<${Head}
      title="Backups"
      sub="Encrypted, incremental backups of the projects' data and the cluster's state."
    >
      ${isAdmin() && status?.passphrase && html`<${Buttons} scope=${scope} backups=${backups} />`}
    <//>
    <${Failure} error=${error} />
    ${!status && !error && html`<p class="muted">Loading…</p>`}
    ${
      status &&
      html`<${StorageProblems} status=${status} load=${load} />
        <${Section}
          title="Plans"
          sub=${!isAdmin() && "Only an admin can change the cluster's plan, the passphrase and the location."}
        >
          <div class="stack tight fit"><${Setup} scope=${scope} backups=${backups} /></div>
        <//>
        ${isAdmin() && html`<${Storage} status=${status} load=${load} />`}
        <${Section} title="All backups"
          ><div class="stack tight fit"><${BackupList} backups=${backups} /></div
        ><//>`
    }`;
}

// ProjectBackups has the sections for a project's backups and restore drills.
export function ProjectBackups({ project, loadVolumes }) {
  const backups = useBackups(project, loadVolumes);
  const { status, error, load } = backups;
  const scope = { project };
  const hasBackup = backups.list.value?.length !== 0;
  const buttons = mayChange() && status?.passphrase && html`<${Buttons} scope=${scope} backups=${backups} />`;
  return html`<${Section}
      title="Backups"
      sub="Encrypted copies of the project's data, which outlast its volumes."
      actions=${buttons}
    >
      <${Failure} error=${error} />
      ${
        status &&
        html`<${StorageProblems} status=${status} project=${project} load=${load} />
          <div class="stack tight fit">
            <${Setup} scope=${scope} backups=${backups} />
            ${
              status.passphrase &&
              html`<${BackupList} project=${project} backups=${backups} />
                <${LocalLocation} status=${status}><a href="/backups">Change the location</a><//>`
            }
          </div>`
      }
    <//>
    ${status?.passphrase && html`<${Drills} project=${project} status=${status} hasBackup=${hasBackup} load=${load} />`}`;
}

function Buttons({ scope, backups }) {
  const hasPlan = backups.status.plans.some((p) => p.project === scope.project && !p.volume);
  return html`${
      !hasPlan &&
      html`<button onClick=${() => editPlan(scope, backups)}><${Icon} name="CalendarClock" />Schedule backups</button>`
    } <button onClick=${() => backUpNow(scope, backups)}><${Icon} name="Archive" />Back up now</button>`;
}

// Setup shows the plans that concern a scope, or how to get started.
function Setup({ scope, backups }) {
  const { status, warnings, load } = backups;
  if (status.passphrase) {
    const plans = status.plans.filter((p) => scope.cluster || p.cluster || p.project === scope.project);
    return html`<${Warnings} list=${warnings} /><${Plans}
        plans=${plans}
        project=${scope.project}
        backups=${backups}
      />`;
  }

  const start = () => choosePassphrase({ done: load, next: () => editPlan(scope, backups) });
  return html`<${Empty} title="Backups aren't set up yet" icon="Archive">
    <p class="steps-to-start">
      One passphrase encrypts all of the cluster's backups.
      ${
        isAdmin()
          ? 'Save it in a safe place, and then choose a schedule.'
          : 'Only an admin can set it: ask one to open this page. After that, editors can schedule backups.'
      }
    </p>
    ${isAdmin() && html`<button class="primary" onClick=${start}>Set up backups</button>`}
  <//>`;
}

// BackupList has a row for each moment at which a project was backed up.
function BackupList({ project, backups: { list, load } }) {
  if (list.error) return html`<${Failure} error=${list.error} />`;
  if (!list.value) return html`<div class="card pad muted">Loading…</div>`;

  const shown = list.value.toSorted(newestFirst);
  if (!shown.length) return html`<div class="card pad muted">No backups yet.</div>`;
  return html`<${HistoryTable}
    label="Backups"
    stacked
    columns=${['Backup from', !project && 'Project', 'Contents', 'Size', 'Kind', mayChange() && actionsColumn()]}
    list=${groupsOf(shown, (b) => (b.problem ? b.name : `${projectOfBackup(b)} ${b.at}`))}
    row=${(set) => html`<${Row} key=${set[0].name} set=${set} showProject=${!project} load=${load} />`}
  />`;
}

function Row({ set, showProject, load }) {
  const { at, plan, problem } = set[0];
  const project = projectOfBackup(set[0]);
  const restorable = set.filter(isOfVolume);
  const size = set.reduce((sum, b) => sum + b.bytes, 0);
  const label = `the backup of ${project ?? 'the cluster'} from ${moment(at)}`;
  const projectLink = project ? html`<a href=${`/projects/${project}/data`}>${project}</a>` : '–';
  return html`<tr>
    <td class="nowrap">${problem ? html`<span class="tag bad">unreadable</span>` : html`<${Moment} at=${at} />`}</td>
    ${showProject && html`<td class="nowrap" data-label="Project">${projectLink}</td>`}
    <td class="long-text" data-label="Contents">
      ${set.map(sourceOf).join(', ')}
      ${
        set.some((b) => b.directory) &&
        html`<div class="hint">Mounted directories can only be restored with ltc or restic.</div>`
      }
    </td>
    <td class="nowrap" data-label="Size">${size ? bytes(size) : '–'}</td>
    <td><span class="tag">${plan ? 'scheduled' : 'manual'}</span></td>
    ${
      mayChange() &&
      html`<td class="right nowrap actions">
        ${
          restorable.length > 0 &&
          html`<button
            class="quiet"
            aria-label=${'Restore ' + label}
            onClick=${() => restoreTogether(project, restorable, load)}
          >
            Restore
          </button>`
        }
        <button class="quiet danger" aria-label=${'Delete ' + label} onClick=${() => remove(set, load)}>Delete</button>
      </td>`
    }
  </tr>`;
}

function remove(backups, done) {
  const left = new Set(backups); // another try continues after the backups that are gone
  askJob({
    title: `Delete the backup of ${moment(backups[0].at)}?`,
    action: 'Delete permanently',
    danger: true,
    form: { typed: '' },
    command: 'ltc volume backups remove ' + backups.map((b) => shell(b.name)).join(' '),
    effect: `This backup of ${backups.map(sourceOf).join(', ')} is deleted permanently; the current data doesn't change.`,
    body: (f, set) => html`<${TypedConfirmation} f=${f} s=${set} text="delete" />`,
    details: !isAdmin() && "Only an admin can delete the backups of an admin's plan.",
    run: async (f) => {
      checkTyped(f, 'delete');
      for (const backup of left) {
        await call('DELETE', `/volume-backups/${encodeURIComponent(backup.name)}`);
        left.delete(backup);
      }
      return 'The backup was deleted.';
    },
    done,
  });
}
