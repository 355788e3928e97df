// The layout and the router of the dashboard.
import { html, render, useState, useEffect, useRef } from './lib.js';
import { call, get, keepSession, whenLoggedOut } from './api.js';
import { disconnect, focus, projectOf } from './store.js';
import { Dialogs, Toasts, go, toast } from './ui.js';
import { session } from './session.js';
import { Menu } from './menu.js';
import { BrainsNote } from './brains.js';
import { Login } from './pages/login.js';
import { Cluster } from './pages/cluster.js';
import { Alerts } from './pages/alerts.js';
import { Doctor } from './pages/doctor.js';
import { AddMachine } from './pages/add-machine.js';
import { Apps } from './pages/apps.js';
import { App } from './pages/app.js';
import { Create } from './pages/create.js';
import { Cells, Cell } from './pages/cells.js';
import { Routes } from './pages/routes.js';
import { Events } from './pages/events.js';
import { Operations } from './pages/operations.js';
import { Tasks, Task } from './pages/tasks.js';
import { Schedules } from './pages/schedules.js';
import { Terminal } from './pages/terminal.js';
import { Images } from './pages/images.js';
import { Backups } from './pages/backups.js';
import { Volumes } from './pages/volumes.js';
import { Projects } from './pages/projects.js';
import { Quotas } from './pages/quotas.js';
import { Project } from './pages/project.js';
import { Deploy } from './pages/deploy.js';
import { Catalog, Template } from './pages/catalog.js';
import { People } from './pages/people.js';
import { Account } from './pages/account.js';
import { Invitation } from './pages/invitation.js';

/** @type {[RegExp, Function][]} */
const pages = [
  [/^\/$/, Projects],
  [/^\/cluster$/, Cluster],
  [/^\/alerts$/, Alerts],
  [/^\/doctor$/, Doctor],
  [/^\/add-machine$/, AddMachine],
  [/^\/apps$/, Apps],
  [/^\/create$/, Create],
  [/^\/apps\/(?<name>[^/]+)\/terminal\/(?<index>\d+)$/, Terminal],
  [/^\/apps\/(?<name>[^/]+)(?:\/(?<tab>logs|settings|revisions|events))?$/, App],
  [/^\/cells$/, Cells],
  [/^\/cells\/(?<id>[^/]+)$/, Cell],
  [/^\/routes$/, Routes],
  [/^\/tasks$/, Tasks],
  [/^\/tasks\/(?<name>[^/]+)$/, Task],
  [/^\/schedules$/, Schedules],
  [/^\/images$/, Images],
  [/^\/volumes$/, Volumes],
  [/^\/backups$/, Backups],
  [/^\/projects$/, Projects],
  [/^\/quotas$/, Quotas],
  // The page puts the name into commands, so a link must not be able to add anything to them.
  [
    /^\/projects\/(?<name>[a-z0-9-]+)(?:\/(?<tab>deploys|logs|metrics|variables|domains|data|forks|settings)(?:\/(?<id>[^/]+))?)?$/,
    Project,
  ],
  [/^\/deploy$/, Deploy],
  [/^\/catalog$/, Catalog],
  [/^\/catalog\/(?<catalog>[a-z0-9-]+)\/(?<name>\w[\w.-]*)$/, Template],
  [/^\/events$/, Events],
  [/^\/operations$/, Operations],
  [/^\/people$/, People],
  [/^\/account$/, Account],
];

function Page({ path }) {
  for (const [pattern, page] of pages) {
    const m = pattern.exec(path);
    if (m) {
      const p = Object.fromEntries(Object.entries(m.groups ?? {}).map(([k, v]) => [k, v && decodeURIComponent(v)]));
      return html`<${page} key=${page.name + (p.name ?? p.id ?? '')} ...${p} />`;
    }
  }
  return html`<div class="card empty">
    <h1>Page not found</h1>
    <p>Go to your <a href="/">projects</a>.</p>
  </div>`;
}

// projectOfPage returns the only project that a page shows, or '' for all.
function projectOfPage(path) {
  const [, section, name] = path.split('/');
  if (section === 'apps' && name) return projectOf(name);
  return (section === 'projects' && name) || '';
}

function Frame() {
  const [path, set] = useState(location.pathname),
    main = useRef(),
    first = useRef(true);
  focus(projectOfPage(path)); // before the page renders, which mustn't take the last page's apps for its own
  useEffect(() => {
    const f = () => set(location.pathname);
    addEventListener('popstate', f);
    f(); // a link may have been followed since the first rendering
    return () => removeEventListener('popstate', f);
  }, []);
  useEffect(() => {
    if (session.notice) toast(session.notice);
    delete session.notice;
  }, []);
  useEffect(() => {
    if (first.current) {
      first.current = false;
      return;
    }
    scrollTo(0, 0);
    main.current.focus({ preventScroll: true });
  }, [path]);
  return html`<a class="skip" href="#main">Skip to content</a>
    <div class="frame">
      <${Menu} path=${path} />
      <main id="main" tabindex="-1" ref=${main}><${BrainsNote} /><${Page} path=${path} /></main>
    </div>
    <${Toasts} /><${Dialogs} />`;
}

// Links within the dashboard don't reload the page.
addEventListener('click', (e) => {
  const a = e.target instanceof Element && e.target.closest('a[href^="/"]');
  if (!(a instanceof HTMLAnchorElement)) return;
  if (a.target || e.defaultPrevented || e.button || e.metaKey || e.ctrlKey || e.shiftKey) return;
  e.preventDefault();
  if (a.pathname + a.search !== location.pathname + location.search) go(a.getAttribute('href'));
});

function Root() {
  // null: not known yet; true: logged in; otherwise the login page's message, which may be empty.
  const [known, set] = useState(null),
    invitation = /^#invite=(.+)$/.exec(location.hash)?.[1];
  useEffect(() => {
    whenLoggedOut(() => {
      disconnect();
      set("You're logged out. Log in again to go on.");
    });
    if (!invitation) start(set);
  }, []);
  if (invitation) {
    const done = (s) => {
      history.replaceState(null, '', location.pathname);
      return enter(s, set);
    };
    return html`<${Invitation} code=${invitation} done=${done} />`;
  }
  if (known === null) return html`<p class="boot">Connecting…</p>`;
  if (known !== true) return html`<${Login} message=${known} done=${(s) => enter(s, set)} />`;
  return html`<${Frame} />`;
}

// start logs in with the code of a link, or continues the current session.
async function start(set) {
  const code = /^#login=(.+)$/.exec(location.hash)?.[1];
  if (code) history.replaceState(null, '', location.pathname);
  try {
    await enter(code ? await redeem(code) : await get('/session'), set);
  } catch (err) {
    set(err.status === 401 && !code ? '' : err.message);
  }
}

// redeem returns the session of a link. Any page can send the browser to a link of its author's,
// so that never replaces the session of another user.
async function redeem(code) {
  const linked = await call('POST', '/session', { code });
  const current = await get('/session').catch((err) => {
    if (err.status !== 401) throw err;
  });
  if (!current || current.name === linked.name) return linked;

  const notice = `You are still logged in as ${current.name}. To use a link for ${linked.name}, log out first.`;
  return { ...current, notice };
}

async function enter(s, set) {
  if (s.token) keepSession(s);
  Object.assign(session, s, { info: await get('/info') });
  set(true);
}

// A link that is pasted into an open dashboard only changes the fragment.
addEventListener('hashchange', () => location.hash.startsWith('#invite=') && location.reload());

document.documentElement.dataset.theme = localStorage.getItem('theme') ?? 'auto';
render(html`<${Root} />`, document.getElementById('root'));
document.querySelector('#root > .boot')?.remove();
