// The snapshots of a project's volumes.
import { html, useState } from '../lib.js';
import { call } from '../api.js';
import { Empty, Icon, Section } from '../ui.js';
import {
  HistoryTable,
  Moment,
  TypedConfirmation,
  Warnings,
  actionsColumn,
  askJob,
  checkTyped,
  runJob,
  scheduleText,
} from '../data-forms.js';
import { mayChange } from '../session.js';
import { rollBack } from '../restore.js';
import { groupsOf, newestFirst, snapshotPath, volumeNames, volumePath } from '../volume-lists.js';
import { changeProjectVolumeSettings } from '../volume-settings.js';
import { moment, shell, volumeName } from '../format.js';

const kinds = { update: 'before an update', replaced: 'replaced by a rollback', stranded: 'stranded by a failover' };

// setsOf returns the snapshots of volumes, newest first, each with all the volumes that have it.
function setsOf(volumes) {
  const all = volumes.flatMap((volume) =>
    [...(volume.image?.snapshots ?? []), ...(volume.stranded ?? [])].map((snapshot) => ({ ...snapshot, volume })),
  );
  return groupsOf(all.sort(newestFirst), (s) => s.name).map((group) => ({
    snapshot: group[0],
    volumes: [...new Set(group.map((s) => s.volume))],
  }));
}

// stateOf says when a volume gets snapshots.
function stateOf({ policy, image, away }) {
  if (!policy?.snapshots) return 'Off';
  if (away) return 'Not listed while the machine is down';
  if (!image) return 'Being turned on';
  return policy.snapshot_schedule ? `${scheduleText(policy.snapshot_schedule)} and before updates` : 'Before updates';
}

export function Snapshots({ project, volumes, load }) {
  const [warnings, setWarnings] = useState([]);
  const sets = setsOf(volumes);
  const enabled = volumes.filter((v) => v.policy?.snapshots);
  if (!enabled.length && !sets.length) return html`<${SnapshotsOff} project=${project} load=${load} />`;

  const isReady = enabled.length > 0 && enabled.every((v) => v.image);
  const summary = groupsOf(volumes, stateOf).map((group) => `${stateOf(group[0])}: ${volumeNames(group)}.`);
  const button = html`<button onClick=${() => take(enabled, setWarnings, load)}>
    <${Icon} name="Camera" />Take a snapshot
  </button>`;
  return html`<${Section} title="Snapshots" sub=${summary.join(' ')} actions=${mayChange() && isReady && button}>
    <div class="stack tight fit">
      <${Warnings} list=${warnings} />
      ${
        sets.length
          ? html`<${HistoryTable}
              label="Snapshots"
              stacked
              columns=${['Taken', 'Kind', 'Volumes', mayChange() && actionsColumn()]}
              list=${sets}
              row=${(set) => html`<${Row} key=${set.snapshot.name} set=${set} load=${load} />`}
            />`
          : html`<div class="card pad muted">No snapshots yet.</div>`
      }
    </div>
  <//>`;
}

function SnapshotsOff({ project, load }) {
  const turnOn = () => changeProjectVolumeSettings(project, load, { snapshots: true, snapshot_schedule: '@daily' });
  return html`<${Section} title="Snapshots">
    <${Empty} title="Snapshots are off" icon="Camera">
      <p class="steps-to-start">
        A snapshot lets you undo a bad migration in seconds. It stays on the volume's disk, so you still need backups.
      </p>
      ${mayChange() && html`<button onClick=${turnOn}>Turn on snapshots</button>`}
    <//>
  <//>`;
}

function Row({ set, load }) {
  const { at, kind } = set.snapshot;
  const isStranded = kind === 'stranded';
  return html`<tr>
    <td class="nowrap"><${Moment} at=${at} /></td>
    <td><span class="tag ${isStranded ? 'warn' : ''}">${kinds[kind] ?? kind}</span></td>
    <td class="long-text">${volumeNames(set.volumes)}</td>
    ${
      mayChange() &&
      html`<td class="right nowrap actions">
        ${
          !isStranded &&
          html`<button class="quiet" aria-label=${'Roll back to ' + moment(at)} onClick=${() => rollBack(set, load)}>
            Roll back
          </button>`
        }
        <button
          class="quiet danger"
          aria-label=${'Delete the snapshot of ' + moment(at)}
          onClick=${() => remove(set, load)}
        >
          Delete
        </button>
      </td>`
    }
  </tr>`;
}

function take(volumes, warn, done) {
  const [first, ...others] = volumes;
  askJob({
    title: 'Take a snapshot',
    action: 'Take snapshot',
    command: 'ltc volume snapshot ' + volumes.map(volumeName).join(' '),
    effect:
      `The snapshot of ${volumeNames(volumes)} stays until you delete it` +
      (others.length ? ', and the apps pause briefly for it.' : '.'),
    run: async () => {
      const set = await runJob(`${volumePath(first)}/snapshots`, { with: others.map((v) => v.id) }, 'volumes');
      warn(set.warnings ?? []);
      return `Took a snapshot of ${set.volumes.join(', ')}.`;
    },
    done,
  });
}

function remove({ snapshot, volumes }, done) {
  const isOnlyCopy = snapshot.kind === 'stranded' || snapshot.kind === 'replaced';
  const left = new Set(volumes); // another try continues after the volumes that are done
  askJob({
    title: `Delete the snapshot of ${moment(snapshot.at)}?`,
    action: 'Delete permanently',
    danger: true,
    form: { typed: '' },
    command: `ltc volume snapshots remove ${volumes.map(volumeName).join(' ')} ${shell(snapshot.name)}`,
    effect: `The snapshot is deleted from ${volumeNames(volumes)} and from any copies; the current data doesn't change.`,
    body: (f, set) =>
      html`${
        isOnlyCopy &&
        html`<div class="note">
            This snapshot was ${kinds[snapshot.kind]}, so its newest data may exist nowhere else.
          </div>
          <${TypedConfirmation} f=${f} s=${set} text="delete" />`
      }`,
    run: async (f) => {
      if (isOnlyCopy) checkTyped(f, 'delete');
      for (const volume of left) {
        await call('DELETE', snapshotPath(volume, snapshot));
        left.delete(volume);
      }
      return 'The snapshot was deleted.';
    },
    done,
  });
}
