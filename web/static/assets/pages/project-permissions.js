// What an admin allows a project's editors and repositories.
import { html } from '../lib.js';
import { call } from '../api.js';
import { Checkbox, Section, ask } from '../ui.js';
import { isAdmin } from '../session.js';
import { shell } from '../format.js';

const descriptions = {
  ports: 'Publish ports on the routers',
  passthrough: 'Get the connections for all hosts without a route',
  folders: 'Mount host directories and NFS shares',
  devices: 'Use host devices',
  'host-network': "Use the host's network",
  privileged: 'Run containers as root on the host',
};
const nameOf = (permission) => (permission === 'folders' ? 'directories' : permission);

// ProjectPermissions shows the permissions in a project's settings. repositories are the ones that have deployed to it.
export function ProjectPermissions({ settings, repositories, load }) {
  const known = new Set([...repositories, ...Object.keys(settings.repositories ?? {})]);
  const row = (label, allowed = [], repository) =>
    html`<div>
      <span class="wrap">
        <b>${label}</b><br />
        <span class="muted">${allowed.map((p) => descriptions[p] ?? p).join(' · ') || 'No extra permissions'}</span>
      </span>
      ${
        isAdmin() &&
        html`<button
          aria-label=${'Change permissions: ' + label}
          onClick=${() => change(settings.name, repository, allowed, load)}
        >
          Change
        </button>`
      }
    </div>`;

  return html`<${Section}
    title="Permissions"
    sub="What the project may use outside its containers. Only an admin can change this."
  >
    <div class="card setting-rows">
      ${row('Editors', settings.allowed)}
      ${[...known].map((name) => row('Deploys from ' + name, settings.repositories?.[name], name))}
      ${settings.networks && html`<div>Its apps may join the shared networks ${settings.networks.join(', ')}.</div>`}
    </div>
  <//>`;
}

function change(project, repository, had, done) {
  const all = /** @type {API.Permission[]} */ (Object.keys(descriptions));
  const added = (form) => all.filter((p) => form[p] && !had.includes(p));
  const removed = (form) => had.filter((p) => !form[p]);
  const flag = repository ? ' --repository ' + shell(repository) : '';
  const command = (verb, list) =>
    list.length ? [`ltc project ${verb} ${project} ${list.map(nameOf).join(' ')}${flag}`] : [];
  const trusted = repository ? 'everybody who can commit to ' + repository : "the project's editors";

  ask({
    title: `Permissions of ${project}`,
    action: 'Save',
    form: Object.fromEntries(had.map((p) => [p, true])),
    command: (form) => [...command('allow', added(form)), ...command('disallow', removed(form))].join('\n'),
    effect: `Only grant these if you trust ${trusted}; existing apps keep what they already use.`,
    body: (form, set) =>
      html`<div class="stack tight">
        ${Object.entries(descriptions).map(
          ([p, text]) => html`<${Checkbox} f=${form} s=${set} name=${p} label=${text} />`,
        )}
      </div>`,
    run: async (form) => {
      await call('PATCH', `/projects/${project}`, { allow: added(form), disallow: removed(form), repository });
      done();
      return 'Saved the permissions.';
    },
  });
}
