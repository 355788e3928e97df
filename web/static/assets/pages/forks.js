// A project's tab Forks, and the facts about a project that is a fork.
import { html } from '../lib.js';
import { projectPath } from '../api.js';
import { useStore } from '../store.js';
import { usePolled } from '../watched.js';
import { Empty, Facts, Failure, Icon, Link, Section, Table, go } from '../ui.js';
import { actionsColumn, appNames } from '../data-forms.js';
import {
  FORK_POLL_MS,
  ForkLogin,
  changeFork,
  createFork,
  expiry,
  forkPath,
  refreshFork,
  removeFork,
} from '../fork-actions.js';
import { mayChange } from '../session.js';
import { moment } from '../format.js';
import { ForkSettings } from './fork-settings.js';
import { Previews } from './previews.js';

const PROJECTS_POLL_MS = 30000;

function stateOf({ state, error, asleep, stopped, progress, waiting }) {
  if (error && state !== 'removing') return ['bad', state === 'ready' ? 'has a problem' : state];
  if (waiting) return ['warn', 'waiting'];
  if (state !== 'ready') return ['warn', state, progress];
  if (stopped) return ['', 'stopped'];
  return asleep ? ['', 'asleep'] : ['ok', 'ready'];
}

function State({ fork }) {
  const [kind, word, detail] = stateOf(fork);
  return html`<span class="tag ${kind}"><span class="dot" aria-hidden="true"></span>${word}</span>
    ${detail && html`<div class="hint">${detail}…</div>`}`;
}

// Forks shows a project's forks, previews and fork settings. A fork has none of these, so it gets its own details.
export function Forks({ project }) {
  const [{ value, error }, load] = usePolled(projectPath(project), PROJECTS_POLL_MS);
  if (!value) return error ? html`<${Failure} error=${error} />` : html`<p class="muted">Loading…</p>`;

  const { fork, forks: settings = {} } = value;
  if (fork) return html`<${Details} name=${project} />`;
  return html`<${Lists} project=${project} settings=${settings} loadSettings=${load} />
    <${ForkSettings} project=${project} settings=${settings} load=${load} />`;
}

function Lists({ project, settings, loadSettings }) {
  const [{ value: all, error }, load] = usePolled(`/forks?parent=${project}`, FORK_POLL_MS);
  const forks = all ?? [];
  const listed = forks.filter((f) => f.purpose !== 'preview');
  const isEmpty = useStore(2000).complete && appNames(project).length === 0;
  const start = isEmpty
    ? html`<a class="button" href=${'/deploy?project=' + project}>Deploy something to fork</a>`
    : html`<button onClick=${() => createFork(project)}><${Icon} name="GitFork" />Fork this project</button>`;
  const button = mayChange() && start;
  return html`<${Section} title="Forks" actions=${listed.length > 0 && button}>
      <${Failure} error=${error} />
      ${
        all &&
        !listed.length &&
        html`<${Empty} title="No forks" icon="GitFork">
          <p class="steps-to-start">
            A fork is a copy of the project and its data. Use it for staging, or to try something safely.
          </p>
          ${button}
        <//>`
      }
      ${
        listed.length > 0 &&
        html`<${Table}
          label="Forks"
          stacked
          columns=${['Fork', 'State', 'Address', 'Expires', mayChange() && actionsColumn()]}
        >
          ${listed.map((fork) => html`<${Row} key=${fork.name} fork=${fork} load=${load} />`)}
        <//>`
      }
    <//>
    <${Previews} project=${project} forks=${forks} settings=${settings.previews ?? {}} loadSettings=${loadSettings} />`;
}

/** @param {Props<{ fork: API.ForkStatus }>} props */
function Row({ fork, load }) {
  return html`<tr>
    <td class="nowrap">
      <a class="appname" href=${'/projects/' + fork.name}>${fork.name}</a>
      ${fork.purpose !== 'fork' && html`<div class="hint">${fork.purpose}</div>`}
    </td>
    <td><${State} fork=${fork} /></td>
    <td class="long-text">
      ${
        fork.urls.length
          ? html`<div><${Link} url=${fork.urls[0]} /></div>
              <${ForkLogin} fork=${fork} />`
          : '–'
      }
    </td>
    <td data-label="Expires">${expiry(fork)}</td>
    ${mayChange() && html`<td class="right nowrap"><${Actions} kind="quiet" fork=${fork} load=${load} removed=${load} /></td>`}
  </tr>`;
}

/** @param {Props<{ fork: API.ForkStatus }>} props */
function Actions({ fork, kind = '', load, removed }) {
  if (fork.state === 'removing') return null;
  return html`<button class=${kind} aria-label=${'Change ' + fork.name} onClick=${() => changeFork(fork, load)}>
      Change
    </button>
    ${
      !fork.source?.empty &&
      html`<button class=${kind} aria-label=${'Refresh data of ' + fork.name} onClick=${() => refreshFork(fork, load)}>
        Refresh data
      </button>`
    }
    <button class="${kind} danger" aria-label=${'Remove ' + fork.name} onClick=${() => removeFork(fork, removed)}>
      Remove
    </button>`;
}

// AboutFork shows nothing unless the project is a fork.
export function AboutFork({ project }) {
  const [{ value }] = usePolled(projectPath(project), PROJECTS_POLL_MS);
  if (!value?.fork) return null;
  return html`<${Details} name=${project} />
    <h2 class="section">Services</h2>`;
}

function Details({ name }) {
  const [{ value: fork, error }, load] = usePolled(forkPath(name), FORK_POLL_MS);
  if (!fork) return html`<${Failure} error=${error} />`;

  const parentPage = `/projects/${fork.parent}/forks`;
  const rows = [
    ['State', html`<${State} fork=${fork} />`],
    ['Waiting', fork.waiting],
    ['Parent', html`<a href=${parentPage}>${fork.parent}</a>`],
    ['Branch', fork.branch],
    ['Login', html`<${ForkLogin} fork=${fork} />`],
    ['Data', fork.data_at ? 'from ' + moment(fork.data_at) : 'none'],
    ['Outgoing', fork.allow.join(' ') || 'no connections'],
    ['Expires', expiry(fork)],
    ['Left out', fork.left_out?.map((text) => html`<div>${text}</div>`)],
    ['Notes', fork.notes?.map((text) => html`<div>${text}</div>`)],
  ];
  const actions = mayChange() && html`<${Actions} fork=${fork} load=${load} removed=${() => go(parentPage)} />`;
  return html`<${Section} title=${`A ${fork.purpose} of ${fork.parent}`} actions=${actions}>
    <${Failure} error=${error || fork.error} />
    <${Facts} rows=${rows} />
  <//>`;
}
