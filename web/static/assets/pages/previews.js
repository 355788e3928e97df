// The previews of a project's branches.
import { html } from '../lib.js';
import { call, get, inProject } from '../api.js';
import { usePolled } from '../watched.js';
import { Checkbox, Commit, Empty, Failure, Field, Icon, Link, Section, Table, ask, go, showError } from '../ui.js';
import { actionsColumn, askJob, words } from '../data-forms.js';
import { FORK_POLL_MS, ForkLogin, expiry, forkPath, removeFork } from '../fork-actions.js';
import { drafts } from '../drafts.js';
import { mayChange } from '../session.js';
import { shell } from '../format.js';
import { currentReleases, pageOf } from './deploys.js';
import { saveForkSettings } from './fork-settings.js';
import { repositoryPath } from './repository.js';

const severities = { ready: 'ok', failed: 'bad', deploying: 'warn', waiting: 'warn', skipped: 'warn' };
/** @returns {`/projects/${string}/previews`} */
const previewsPath = (project) => `/projects/${project}/previews`;
const enableCommand = (project, branches) => ['ltc preview enable', project, ...branches.map(shell)].join(' ');

// sync makes the brain read the branches now, instead of at the repository's interval.
const sync = (project) => call('POST', `${repositoryPath(project)}/sync`).catch(showError);

// Previews lists a project's previews. forks are all its forks, and settings its settings for previews.
/** @param {Props<{ settings: API.PreviewSettings }>} props */
export function Previews({ project, forks, settings, loadSettings }) {
  const [{ value: previews, error }, loadPreviews] = usePolled(previewsPath(project), FORK_POLL_MS);
  const [{ value: repositories, error: sourceError }] = usePolled(inProject('/repositories', project), 30000);
  const repository = repositories?.[0];
  const load = () => {
    loadSettings();
    loadPreviews();
  };
  const context = { project, repository, settings, load };
  const summary =
    settings.branches &&
    `Branches that match ${settings.branches.join(' or ')} get a preview ` +
      `${settings.data ? 'with' : 'without'} the project's data and secrets.`;
  return html`<${Section}
    title="Previews"
    sub=${summary}
    actions=${mayChange() && repositories && html`<${Buttons} ...${context} />`}
  >
    <${Failure} error=${error || sourceError} />
    ${
      repositories &&
      previews?.length === 0 &&
      html`<${Empty} title="No previews" icon="GitPullRequest">
        <p class="steps-to-start">A preview runs a branch at its own address. <${HowToStart} ...${context} /></p>
      <//>`
    }
    ${
      previews?.length > 0 &&
      html`<${Table}
        label="Previews"
        stacked
        columns=${['Branch', 'State', 'Address', 'Expires', mayChange() && actionsColumn()]}
      >
        ${previews.map(
          (p) =>
            html`<${Row} key=${p.branch} preview=${p} fork=${forks.find((f) => f.name === p.fork)} load=${load} />`,
        )}
      <//>`
    }
  <//>`;
}

function Buttons(context) {
  const isOn = !!context.settings.branches;
  const create = context.repository ? createFromRepository : createFromFile;
  return html`<button onClick=${() => editSettings(context)}>${isOn ? 'Preview settings' : 'Turn on previews'}</button>
    <button onClick=${() => create(context)}><${Icon} name="Plus" />New preview</button>`;
}

/** @param {Props<{ settings: API.PreviewSettings }>} props */
function HowToStart({ project, repository, settings }) {
  if (!mayChange()) return 'Editors can create one.';
  if (repository && !settings.branches) return 'Turn previews on, and the branches of your repository get one each.';
  if (repository)
    return html`Push a matching branch other than <code>${repository.branch}</code> to
      <span class="wrap">${repository.url}</span>.`;
  return html`For automatic previews, turn them on and either
    <a href=${`/deploy?project=${project}&from=repository`}>connect a repository</a> or
    <a href=${`/projects/${project}/settings`}>push branches to the cluster</a>. Without Git, choose New preview and
    deploy a Compose file to it.`;
}

function Row({ preview, fork, load }) {
  const { branch, commit, state, problem, deploy, urls } = preview;
  return html`<tr>
    <td class="main">
      ${fork ? html`<a class="appname" href=${'/projects/' + fork.name}>${branch}</a>` : html`<b>${branch}</b>`}
      ${commit && html`<div class="muted"><${Commit} hash=${commit} /></div>`}
    </td>
    <td>
      <span class="tag ${severities[state] ?? ''}"><span class="dot" aria-hidden="true"></span>${state}</span>
      ${state === 'removed' && html`<div class="hint">The next commit brings it back.</div>`}
      ${problem && html`<div class="hint">${problem}</div>`}
      ${
        deploy &&
        state !== 'ready' &&
        html`<div class="small"><a href=${pageOf(preview.fork, deploy)}>Show the release</a></div>`
      }
    </td>
    <td class="long-text">
      ${urls.map((url) => html`<div><${Link} url=${url} /></div>`)}
      ${fork && urls.length ? html`<${ForkLogin} key=${fork.created_at} fork=${fork} />` : '–'}
    </td>
    <td data-label="Expires">${fork ? expiry(fork) : '–'}</td>
    ${mayChange() && html`<td class="right nowrap"><${Actions} preview=${preview} fork=${fork} load=${load} /></td>`}
  </tr>`;
}

function Actions({ preview: { project, branch, state, trigger }, fork, load }) {
  const canRetry = state === 'failed' && trigger === 'git';
  const remove = () => removeFork(fork, load, trigger && 'The next commit on its branch brings it back.');
  return html`${canRetry && html`<button class="quiet" onClick=${() => sync(project).then(load)}>Try again</button>`}
  ${
    fork &&
    !trigger &&
    html`<a class="button quiet" aria-label=${'Deploy to ' + branch} href=${'/deploy?project=' + fork.name}>Deploy</a>`
  }
  ${
    fork &&
    html`<button class="quiet danger" aria-label=${'Remove the preview of ' + branch} onClick=${remove}>Remove</button>`
  }`;
}

/** @param {Props<{ settings: API.PreviewSettings }>} props */
function editSettings({ project, repository, settings, load }) {
  const flagsOf = (f) => `${f.max ? ' --max ' + f.max : ''} --data=${!!f.data} --public=${!!f.public}`;
  ask({
    title: `Previews of ${project}`,
    action: 'Save',
    form: { ...settings, isOn: true, branches: settings.branches?.join(' ') ?? '*' },
    command: (f) =>
      f.isOn ? enableCommand(project, words(f.branches)) + flagsOf(f) : 'ltc preview disable ' + project,
    effect: (f) => {
      if (!f.isOn) return 'Branches get no more previews, and the existing ones expire after 7 days without use.';
      if (settings.branches && !f.data !== !settings.data)
        return 'Existing previews lose their data at their next deploy, which creates them again.';
      return `Each matching branch gets its own copy of the project; nothing changes in ${project}.`;
    },
    body: (f, set) =>
      html`${settings.branches && html`<${Checkbox} f=${f} s=${set} name="isOn" label="Give branches previews" />`}
      ${f.isOn && html`<${SettingsFields} f=${f} s=${set} />`}
      ${
        f.isOn &&
        !repository &&
        html`<div class="note info">
          ${project} doesn't follow a repository, so only the branches that you push to the cluster get a preview.
        </div>`
      }`,
    run: async (f) => {
      const previews = { branches: words(f.branches), max: Number(f.max ?? 0), data: f.data, public: f.public };
      await saveForkSettings(project, { previews: f.isOn ? previews : {} });
      if (f.isOn && repository) await sync(project);
      load();
      return f.isOn ? 'Previews are on.' : 'Previews are off.';
    },
  });
}

function SettingsFields({ f, s }) {
  return html`<${Field}
      f=${f}
      s=${s}
      name="branches"
      label="Branches"
      hint="Patterns with spaces between them, such as feature/* fix/*"
      required
    />
    <${Field} f=${f} s=${s} name="max" label="Most previews at a time" type="number" min="1" placeholder="default" />
    <${Checkbox}
      f=${f}
      s=${s}
      name="data"
      label="Copy the project's data, variables and secrets"
      hint="Otherwise previews start with empty databases, and only get the variables in the fork settings."
    />
    ${
      f.data &&
      html`<div class="note">
        Anyone who can push a branch can then read your data and secrets. Use the fork settings to scrub the data and
        replace the keys.
      </div>`
    }
    <${Checkbox} f=${f} s=${s} name="public" label="Let visitors in without a password" />`;
}

const BranchField = ({ f, s, label }) =>
  html`<${Field} f=${f} s=${s} name="branch" label=${label} placeholder="feature/cart" required />`;

// createFromRepository adds a branch to the patterns, so that the brain deploys it and keeps it up to date.
/** @param {Props<{ settings: API.PreviewSettings }>} props */
function createFromRepository({ project, repository, settings, load }) {
  const patternsOf = (f) => [...new Set([...(settings.branches ?? []), f.branch.trim()])];
  ask({
    title: 'New preview',
    action: 'Create preview',
    form: { branch: '' },
    command: (f) => f.branch && enableCommand(project, patternsOf(f)),
    effect: `The branch gets its own copy of ${project}, which follows its commits, and is removed with it.`,
    body: (f, set) => html`<${BranchField} f=${f} s=${set} label="Branch" />`,
    details: `Name a branch of ${repository.url} other than ${repository.branch}.`,
    run: async (f) => {
      const branch = f.branch.trim();
      if (branch === repository.branch) throw new Error(`${project} itself runs ${branch}. Choose another branch.`);
      await saveForkSettings(project, { previews: { ...settings, branches: patternsOf(f) } });
      await sync(project);
      load();
      const preview = (await get(previewsPath(project))).find((p) => p.branch === branch);
      if (!preview) return `${branch} wasn't found in the repository yet. It gets a preview once it is there.`;
    },
  });
}

// createFromFile creates a preview without a repository, and opens the page that deploys to it.
/** @param {Props<{ settings: API.PreviewSettings }>} props */
function createFromFile({ project, settings, load }) {
  const page = location.pathname;
  askJob({
    title: 'New preview',
    action: 'Create preview',
    form: { branch: '' },
    command: (f) => f.branch && `ltc preview deploy ${project} ${shell(f.branch.trim())}`,
    effect: `The preview starts ${settings.data ? 'with' : 'without'} the project's data and secrets, and expires after 7 idle days.`,
    body: (f, set) => html`<${BranchField} f=${f} s=${set} label="Branch, or any name" />`,
    details: `${project} doesn't follow a repository, so in the next step you deploy a Compose file to the preview.`,
    run: async (f, report) => {
      const { fork } = await call('PUT', previewsPath(project), { branch: f.branch.trim() });
      await awaitFork(fork, report);

      const deployPage = '/deploy?project=' + fork;
      if (!drafts().has(deployPage)) drafts().set(deployPage, { text: await composeFileOf(project) });
      if (location.pathname === page) go(deployPage);
      return `${fork} is ready for its first deploy.`;
    },
    done: load,
  });
}

// composeFileOf returns a project's current Compose file, or '' if it has none that the user can deploy from here.
async function composeFileOf(project) {
  for (const release of currentReleases(await get(`/deploys?project=${project}`))) {
    const unknown = /** @type {API.ReleaseFiles} */ ({}); // it is only a suggestion
    const { files, read_only } = await get(`/deploys/${release.id}/files`).catch(() => unknown);
    if (!read_only && files?.['compose.yaml']) return files['compose.yaml'];
  }
  return '';
}

async function awaitFork(name, report) {
  for (;;) {
    const { state, error, progress } = await get(forkPath(name));
    if (state === 'failed') throw new Error(error);
    if (state === 'ready') return;
    report({ step: progress });
    await new Promise((resume) => setTimeout(resume, 1000));
  }
}
