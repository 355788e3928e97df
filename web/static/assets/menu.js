// The menu beside every page.
import { html, useEffect, useState } from './lib.js';
import { call, forgetSession } from './api.js';
import { useStore } from './store.js';
import { Icon, Logo } from './ui.js';
import { isAdmin, session } from './session.js';

// An entry is highlighted for its own path, for the paths in also, and for everything below them.
const groups = [
  {
    entries: [
      { path: '/', label: 'Projects', icon: 'FolderKanban', also: ['/projects', '/deploy'] },
      { path: '/catalog', label: 'Catalogue', icon: 'Store' },
    ],
  },
  {
    title: 'Resources',
    entries: [
      { path: '/apps', label: 'Apps', icon: 'Boxes', also: ['/create'] },
      { path: '/tasks', label: 'Tasks', icon: 'ListChecks' },
      { path: '/schedules', label: 'Schedules', icon: 'CalendarClock' },
      { path: '/routes', label: 'Domains', icon: 'Globe' },
      { path: '/volumes', label: 'Volumes', icon: 'HardDrive' },
      { path: '/backups', label: 'Backups', icon: 'Archive' },
      { path: '/images', label: 'Images', icon: 'Layers' },
    ],
  },
  {
    title: 'Health',
    entries: [
      { path: '/alerts', label: 'Alerts', icon: 'Bell' },
      { path: '/doctor', label: 'Doctor', icon: 'Stethoscope' },
      { path: '/operations', label: 'Operations', icon: 'Clock' },
      { path: '/events', label: 'Events', icon: 'Activity' },
    ],
  },
  {
    title: 'Platform',
    entries: [
      { path: '/cluster', label: 'Cluster', icon: 'Server', also: ['/cells', '/add-machine'] },
      { path: '/quotas', label: 'Quotas', icon: 'Gauge' },
      { path: '/people', label: 'Users', icon: 'Users', isOffered: isAdmin },
    ],
  },
];

const connectionStates = { live: 'Live', lost: 'Connection lost, reconnecting', connecting: 'Connecting' };

export function Menu({ path }) {
  const { state } = useStore(500);
  const [open, setOpen] = useState(false);
  useEffect(() => setOpen(false), [path]);
  const role = session.projects ? `${session.role} of ${session.projects.join(', ')}` : session.role;
  return html`<header class="side ${open ? 'open' : ''}">
    <a class="brand" href="/"><${Logo} />Lattice</a>
    <button class="menu" aria-expanded=${open} aria-controls="nav" onClick=${() => setOpen(!open)}>
      <${Icon} name="Menu" />Menu
    </button>
    <nav id="nav" aria-label="Pages">${groups.map((group) => html`<${Group} ...${group} path=${path} />`)}</nav>
    <div class="foot">
      <span class="wrap">
        <${Icon} name="User" />
        <a href="/account" title="Your password, SSH keys and tokens">${session.name}</a>${!isAdmin() && ` (${role})`}
      </span>
      <span class="live ${state === 'live' ? '' : 'off'}" role="status"><i></i>${connectionStates[state]}</span>
      <div class="row">
        <${Theme} />
        <button class="quiet" onClick=${logout}>Log out</button>
      </div>
    </div>
  </header>`;
}

function Group({ title, entries, path }) {
  const section = '/' + path.split('/')[1];
  const link = (entry) => {
    const isCurrent = entry.path === section || entry.also?.includes(section);
    return html`<a href=${entry.path} aria-current=${isCurrent ? 'page' : undefined}
      ><${Icon} name=${entry.icon} />${entry.label}</a
    >`;
  };
  return html`<div role="group" aria-label=${title}>
    ${title && html`<div class="title" aria-hidden="true">${title}</div>`}
    ${entries.filter((entry) => entry.isOffered?.() ?? true).map(link)}
  </div>`;
}

function Theme() {
  const [theme, set] = useState(localStorage.getItem('theme') ?? 'auto');
  useEffect(() => {
    document.documentElement.dataset.theme = theme;
    localStorage.setItem('theme', theme);
    dispatchEvent(new Event('themechange'));
  }, [theme]);
  return html`<select aria-label="Theme" title="Theme" value=${theme} onChange=${(e) => set(e.target.value)}>
    <option value="auto">System</option>
    <option value="light">Light</option>
    <option value="dark">Dark</option>
  </select>`;
}

async function logout() {
  await call('DELETE', '/session').catch(() => {});
  forgetSession();
  location.assign('/');
}
