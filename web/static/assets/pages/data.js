// A project's tab Data: its volumes, snapshots, backups and restore drills.
import { html } from '../lib.js';
import { inProject, projectPath } from '../api.js';
import { usePolled } from '../watched.js';
import { Failure, Section } from '../ui.js';
import { mayChange } from '../session.js';
import { isActive } from '../volume-lists.js';
import { changeProjectVolumeSettings } from '../volume-settings.js';
import { ProjectBackups } from './backups.js';
import { Snapshots } from './snapshots.js';
import { KeptData } from '../kept-data.js';
import { NoVolumes, VolumeTable } from './volumes.js';

export function ProjectData({ project }) {
  const [{ value: all, error: volumesError }, load] = usePolled(inProject('/volumes', project), 3000);
  const [{ value: own, error: projectError }] = usePolled(projectPath(project), 30000);
  const error = volumesError || projectError;
  if (!all || !own) return error ? html`<${Failure} error=${error} />` : html`<p class="muted">Loading…</p>`;

  const parent = own.fork?.parent;
  const volumes = all.toSorted((a, b) => Number(isActive(b)) - Number(isActive(a)));
  const hasSettings = !parent && volumes.length > 0;
  const settings = html`<button onClick=${() => changeProjectVolumeSettings(project, load)}>
    Snapshots and copies
  </button>`;
  return html`<${Failure} error=${error} />
    ${
      parent &&
      html`<div class="note info">
        This is a fork of <a href=${`/projects/${parent}/data`}>${parent}</a>, so its data has no snapshots, copies or
        backups.
      </div>`
    }
    <${Section}
      title="Volumes"
      sub="The data that outlasts containers and deploys."
      actions=${hasSettings && mayChange() && settings}
    >
      ${volumes.length ? html`<${VolumeTable} list=${volumes} inFork=${!!parent} load=${load} />` : html`<${NoVolumes} />`}
    <//>
    ${hasSettings && html`<${Snapshots} project=${project} volumes=${volumes.filter(isActive)} load=${load} />`}
    ${!parent && html`<${ProjectBackups} project=${project} loadVolumes=${load} />`}
    <${KeptData} project=${project} volumes=${all} loadVolumes=${load} />`;
}
