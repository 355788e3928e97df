// A project's settings.
import { html } from '../lib.js';
import { projectPath } from '../api.js';
import { usePolled } from '../watched.js';
import { Failure } from '../ui.js';
import { mayChange } from '../session.js';
import { ProjectLifecycle } from './project-lifecycle.js';
import { ProjectPermissions } from './project-permissions.js';
import { ProjectSleep } from './project-sleep.js';
import { Source } from './repository.js';
import { ProjectAccess } from './people.js';

export function ProjectSettings({ project, apps }) {
  const [{ value: settings, error }, load] = usePolled(projectPath(project));
  const [{ value: deploys = [] }] = usePolled(`/deploys?project=${project}`, 30000);
  const repositories = deploys.map((d) => d.repository).filter(Boolean);

  return html`<${Failure} error=${error} />
    <${Source} project=${project} />
    <${ProjectSleep} project=${project} />
    <${ProjectAccess} project=${project} />
    ${settings && html`<${ProjectPermissions} settings=${settings} repositories=${repositories} load=${load} />`}
    ${settings && mayChange() && html`<${ProjectLifecycle} project=${project} apps=${apps} isFork=${!!settings.fork} />`}`;
}
