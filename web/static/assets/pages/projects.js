// The first page: all projects, or the ways to a first app.
import { html, useState } from '../lib.js';
import { sortedCells, useStore } from '../store.js';
import { usePolled } from '../watched.js';
import { Empty, Failure, Head, Icon, Section } from '../ui.js';
import { mayChange } from '../session.js';
import { count } from '../format.js';
import { Gauges } from '../gauges.js';
import { Addresses, LastRelease, ProjectState, Protection, countApps, servicesByProject } from '../project-summary.js';
import { OpenAlerts } from './alerts.js';

const MAX_CARDS = 120;
const SEARCH_FROM = 7; // projects
const SHOWN_FORKS = 3;

export function Projects() {
  const { complete } = useStore(500);
  const [{ value: projects, error }] = usePolled('/project-summaries');
  const isLoaded = complete && projects;
  return html`<${Head} title="Projects">
      ${mayChange() && html`<a class="button primary" href="/deploy"><${Icon} name="Plus" />New project</a>`}
    <//>
    <${Failure} error=${error} />
    <${OpenAlerts} />
    ${complete && html`<${Machines} />`} ${!isLoaded && !error && html`<p class="muted">Loading…</p>`}
    ${isLoaded && html`<${Cards} projects=${projects} />`}`;
}

function Machines() {
  const cells = sortedCells();
  const down = cells.filter((c) => c.spec.state === 'DEAD').length;
  return html`<div class="card machines">
    <a href="/cluster">
      <${Icon} name="Server" />${count(cells.length, 'cell')}
      ${down > 0 && html`<span class="tag bad">${down} down</span>`}
    </a>
    <${Gauges} cells=${cells} />
  </div>`;
}

function Cards({ projects }) {
  const [search, setSearch] = useState('');
  const services = servicesByProject();
  const appsOf = (project) => services.get(project.name) ?? [];
  const names = new Set(projects.map((p) => p.name));
  const forks = Map.groupBy(projects, (p) => p.parent);
  const forksOf = (project) => forks.get(project.name) ?? [];

  // A fork is on its parent's card, unless the user only has access to the fork.
  const listed = projects.filter((p) => !names.has(p.parent));
  const wordsOf = (p) => [p.name, ...appsOf(p).flatMap((a) => [a.spec.name, a.spec.urls]), ...forksOf(p).map(wordsOf)];
  const found = listed.filter((p) => wordsOf(p).join(' ').includes(search.trim().toLowerCase()));
  const shown = found.slice(0, MAX_CARDS);
  const isNewcomer = listed.length < SEARCH_FROM && !projects.some((p) => p.release && services.has(p.name));

  return html`${
      (listed.length >= SEARCH_FROM || search) &&
      html`<div class="logbar">
        <input
          class="search"
          type="search"
          aria-label="Find a project"
          placeholder="Find a project, service or domain"
          value=${search}
          onInput=${(e) => setSearch(e.target.value)}
        />
        <span class="muted" role="status">
          ${shown.length < listed.length && `${shown.length} of `}${count(listed.length, 'project')}
        </span>
      </div>`
    }
    <div class="tiles">
      ${shown.map((p) => html`<${Card} key=${p.name} project=${p} apps=${appsOf(p)} forks=${forksOf(p)} />`)}
    </div>
    ${isNewcomer && html`<${WaysToDeploy} isEmpty=${!services.size} />`}`;
}

function Card({ project, apps, forks }) {
  const page = '/projects/' + project.name;
  return html`<article class="card tile" data-project=${project.name}>
    <header>
      <h2><a href=${page}>${project.name}</a></h2>
      <${ProjectState} apps=${apps} failing=${project.failing} />
    </header>
    <${Addresses} apps=${apps} />
    <${LastRelease} project=${project} />
    <${Protection} project=${project} />
    <footer>
      <a href=${page}><${Icon} name="Boxes" /> ${countApps(apps)}</a>
      ${forks.slice(0, SHOWN_FORKS).map((f) => html`<a href=${'/projects/' + f.name}><${Icon} name="GitFork" /> ${f.name}</a>`)}
      ${forks.length > SHOWN_FORKS && html`<a href=${page + '/forks'}>and ${forks.length - SHOWN_FORKS} more</a>`}
    </footer>
  </article>`;
}

const ways = [
  ['/deploy', 'FileCode', 'A Compose file', 'Paste your own file, or start from an example.'],
  ['/deploy?from=repository', 'GitBranch', 'A Git repository', 'Build and deploy every new commit.'],
  ['/catalog', 'Store', 'The catalogue', 'Install a ready-made app from a template.'],
  ['/create', 'Box', 'A container image', 'Run a single image behind a URL.'],
];

// WaysToDeploy is for users who have deployed nothing yet, which includes those who only have the sample app.
function WaysToDeploy({ isEmpty }) {
  if (!mayChange()) {
    return (
      isEmpty &&
      html`<${Empty} icon="FolderKanban" title="No apps yet"><p>They appear here when an editor deploys them.</p><//>`
    );
  }
  return html`<${Section}
    title=${isEmpty ? 'Deploy your first app' : 'Deploy your own app'}
    sub="Start from what you have."
  >
    <div class="tiles ways">
      ${ways.map(
        ([path, icon, title, text]) =>
          html`<a class="card tile" href=${path}><${Icon} name=${icon} />${title}<span>${text}</span></a>`,
      )}
    </div>
    <p class="hint">From a terminal, run <code>ltc deploy</code> in your project's directory.</p>
  <//>`;
}
