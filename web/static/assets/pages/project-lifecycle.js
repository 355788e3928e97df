// Stops, starts and removes a whole project.
import { html } from '../lib.js';
import { complete, get } from '../api.js';
import { Checkbox, Field, Icon, Section, ask, go, showError, toast } from '../ui.js';
import { count } from '../format.js';

export function ProjectLifecycle({ project, apps, isFork }) {
  const canStop = apps.some((a) => !a.spec.stopped);
  const canStart = apps.some((a) => a.spec.stopped || a.n.stopped);
  const askToRemove = () =>
    get(`/projects/${project}/contents`).then((contents) => remove(project, contents), showError);

  return html`<${Section} title="Stop or remove">
    <div class="card setting-rows">
      ${
        canStart &&
        html`<div>
          <span>Start the stopped services, each after its dependencies.</span>
          <button onClick=${() => start(project)}><${Icon} name="Play" />Start project</button>
        </div>`
      }
      ${
        canStop &&
        html`<div>
          <span>Stop all services until you start them again. Nothing is removed.</span>
          <button onClick=${() => stop(project)}><${Icon} name="Square" />Stop project</button>
        </div>`
      }
      ${
        isFork
          ? html`<div>
              <p>This project is a fork. You can remove it on <a href=${'/projects/' + project}>its overview</a>.</p>
            </div>`
          : html`<div>
              <span>Remove all services, tasks and schedules. Data is kept unless you choose to delete it.</span>
              <button class="danger" onClick=${askToRemove}><${Icon} name="Trash2" />Remove project</button>
            </div>`
      }
    </div>
  <//>`;
}

const stop = (project) =>
  ask({
    title: `Stop ${project}?`,
    action: 'Stop',
    danger: true,
    command: 'ltc project stop ' + project,
    effect: 'Its services stop answering requests until you start them again; their data is kept.',
    details: 'Schedules that have their own image stay active.',
    run: async () => {
      await complete(`/projects/${project}/stop`);
      return `${project} is stopped.`;
    },
  });

const start = (project) =>
  ask({
    title: `Start ${project}?`,
    action: 'Start',
    command: 'ltc project start ' + project,
    effect: 'Its services start with the data that they had, each after its dependencies.',
    run: async () => {
      await complete(`/projects/${project}/start`);
      return `Started ${project}.`;
    },
  });

/** @param {string} project @param {API.ProjectContents} contents */
function remove(project, { apps, tasks, schedules, repository, volumes = {} }) {
  const volumeNames = Object.values(volumes).sort();
  const parts = [
    apps && `${count(apps.length, 'app')} (${apps.join(', ')})`,
    tasks && count(tasks.length, 'task'),
    schedules && count(schedules.length, 'schedule'),
    repository && 'the link to ' + repository,
  ].filter(Boolean);
  if (!parts.length && !volumeNames.length) {
    toast(`${project} has no apps, tasks, schedules or volumes.`);
    return;
  }

  ask({
    title: `Remove ${project}?`,
    action: 'Remove',
    danger: true,
    form: { name: '', deleteData: false },
    command: (form) => `ltc project remove ${project}${form.deleteData ? ' --volumes' : ''}`,
    effect: (form) =>
      form.deleteData
        ? `${project} goes offline and its data is deleted; you can bring that back for up to seven days.`
        : `${project} goes offline and is removed; the data in its volumes is kept.`,
    body: (form, set) =>
      html`<${Field} f=${form} s=${set} name="name" label=${`Type ${project} to confirm`} required /> ${
          volumeNames.length > 0 &&
          html`<${Checkbox}
            f=${form}
            s=${set}
            name="deleteData"
            required=${!parts.length}
            label=${'Also delete all data in ' + volumeNames.join(', ')}
          />`
        }
        ${repository && html`<span>Previews of the repository expire, and their data is deleted then.</span>`}`,
    details: (form) =>
      html`<span class="wrap">
        ${parts.length ? `This removes ${new Intl.ListFormat('en-GB').format(parts)}.` : 'Only volumes are left.'}
        Variables, secrets, backups and forks stay.
        ${volumeNames.length > 0 && !form.deleteData && 'A new deploy gets its named volumes back, but not its anonymous ones.'}
      </span>`,
    run: async (form) => {
      if (form.name.trim() !== project)
        throw new Error(`The name doesn't match. Type ${project} to remove the project.`);

      const left = await complete(`/projects/${project}/remove`, {
        volumes: form.deleteData ? Object.keys(volumes) : [],
      });
      const kept = Object.keys(left.volumes ?? {}).length;
      if (location.pathname === `/projects/${project}/settings`) go('/');
      return kept ? `Removed ${project}, and kept ${count(kept, 'volume')}.` : `Removed ${project}.`;
    },
  });
}
