import { html, useEffect, useState } from '../lib.js';
import { call } from '../api.js';
import { Choice, Empty, Failure, Field, Head, Icon, Section, ShownOnce, Table, ask } from '../ui.js';
import { usePolled } from '../watched.js';
import { moment, since } from '../format.js';
import { isAdmin, session } from '../session.js';

export const split = (text) => text.split(/[\s,]+/).filter(Boolean);
const rightsFlags = (f) =>
  `--role ${f.role}${
    f.role === 'admin'
      ? ''
      : split(f.projects)
          .map((p) => ' --project ' + p)
          .join('')
  }`;
const rightsOf = (f) => ({ role: f.role, projects: f.role === 'admin' ? [] : split(f.projects) });

// invitationLink avoids an address that only works on this machine.
function invitationLink({ code }) {
  const isLocal = /(^|\.)localhost$|^127\.|^\[::1]$/.test(location.hostname);
  const { dashboard_url, api_url } = session.info;
  return `${dashboard_url || (isLocal && api_url) || location.origin}/#invite=${code}`;
}

const Name = ({ f, s }) => html`<${Field} f=${f} s=${s} name="name" label="Name" required />`;

/** @param {API.UserStatus} u */
function logsInWith(u) {
  if (u.pending) return u.invited_until ? `invited until ${moment(u.invited_until)}` : 'the invitation has expired';
  return u.password ? 'password, token' : 'token';
}

// Rights are the fields for what a user can do.
function Rights({ f, s }) {
  return html`<${Choice}
      f=${f}
      s=${s}
      name="role"
      label="Role"
      options=${[
        ['viewer', 'viewer: can see everything except secrets'],
        ['editor', 'editor: can change apps, tasks and volumes'],
        ['admin', 'admin: can do everything'],
      ]}
    />
    ${
      f.role !== 'admin' &&
      html`<${Field}
        f=${f}
        s=${s}
        name="projects"
        label="Only in these projects"
        hint="Leave empty for all projects"
      />`
    }`;
}

// AffectedWork lists what a user has set up, and would lose with other rights. Without rights, it is about their removal.
function AffectedWork({ name, rights }) {
  const [plan, setPlan] = useState({});
  useEffect(() => {
    let isCurrent = true;
    /** @type {`/users/${string}?dry_run=true`} */
    const path = `/users/${name}?dry_run=true`;
    const request = rights ? call('PUT', path, { rights }) : call('DELETE', path);
    request.catch((e) => ({ error: e.message })).then((result) => isCurrent && setPlan(result));
    return () => (isCurrent = false);
  }, [name, JSON.stringify(rights)]);

  if (plan.error) return html`<p class="muted">${plan.error}</p>`;
  if (!plan.work?.length) return null;
  const outcomes = {
    ends: 'ends',
    changes: 'is replaced',
    pauses: 'pauses until somebody takes it over',
    stays: 'passes to its project',
  };
  return html`<ul>
    ${plan.work.map((w) => html`<li><span class="tag">${w.kind}</span> <b>${w.name}</b> ${outcomes[w.outcome]}</li>`)}
  </ul>`;
}

// invite asks whom to invite, with rights as the defaults, and calls done with the invitation.
const invite = (rights, done) =>
  ask({
    title: 'Invite a colleague',
    action: 'Invite',
    form: { name: '', ...rights },
    command: (f) => `ltc user invite ${f.name || 'NAME'} ${rightsFlags(f)}`,
    effect: 'You get a link to send them, and they choose their own password.',
    body: (f, s) => html`<${Name} f=${f} s=${s} /><${Rights} f=${f} s=${s} />`,
    run: (f) => call('POST', '/invitations', { name: f.name.trim(), ...rightsOf(f) }).then(done),
  });

const InviteButton = ({ done }) =>
  html`<button class="primary" onClick=${() => invite({ role: 'viewer', projects: '' }, done)}>
    <${Icon} name="UserPlus" />Invite a colleague
  </button>`;

const InvitationLink = ({ invitation, done }) =>
  invitation &&
  html`<${ShownOnce} secret=${invitationLink(invitation)} done=${done}>
    Send this link to ${invitation.name} privately. It works once, until ${moment(invitation.invited_until)}, in a
    browser or with
    <code>ltc login</code>${session.info.local_only && ', once you have opened the cluster on the Domains page'}:
  <//>`;

// ProjectAccess is the part of a project's settings that invites colleagues.
export function ProjectAccess({ project }) {
  const [invitation, setInvitation] = useState(null);
  if (!isAdmin()) return html`<${Section} title="Access" sub="Ask an admin to invite a colleague to this project." />`;

  const actions = html`<a class="button" href="/people">All users</a>
    <button onClick=${() => invite({ role: 'editor', projects: project }, setInvitation)}>
      <${Icon} name="UserPlus" />Invite
    </button>`;
  return html`<${Section} title="Access" sub="Invite a colleague who can only use this project." actions=${actions}>
    <${InvitationLink} invitation=${invitation} done=${() => setInvitation(null)} />
  <//>`;
}

export function People() {
  if (isAdmin()) return html`<${Users} />`;
  return html`<${Head} title="Users" /><${Empty} icon="Lock" title="Only an admin can see and invite users" />`;
}

function Users() {
  const [{ value: list, error }, load] = usePolled('/users');
  const [token, setToken] = useState(null);
  const [invitation, setInvitation] = useState(null);
  const showInvitation = (created) => {
    setInvitation(created);
    load();
  };
  const inviteAgain = (u) =>
    ask({
      title: `Invite ${u.name} again`,
      action: 'Invite',
      command: `ltc user invite ${u.name}`,
      effect: 'You get a new link, and the previous invitation stops working.',
      run: () => call('POST', '/invitations', { name: u.name }).then(showInvitation),
    });
  const add = () =>
    ask({
      title: 'Add a user',
      action: 'Add',
      form: { name: '', role: 'viewer', projects: '', password: '' },
      command: (f) => `ltc user add ${f.name || 'NAME'} ${rightsFlags(f)}${f.password ? ' --password-stdin' : ''}`,
      effect: 'The user can log in at once, with the rights that you choose here.',
      body: (f, s) =>
        html`<${Name} f=${f} s=${s} />
          <${Rights} f=${f} s=${s} />
          <${Field}
            f=${f}
            s=${s}
            name="password"
            label="Password"
            hint="Optional; a token is shown once either way"
            type="password"
            minlength="10"
            autocomplete="new-password"
          />`,
      run: async (f) => {
        setToken(await call('POST', '/users', { name: f.name, password: f.password, ...rightsOf(f) }));
        load();
      },
    });
  const drop = (u) =>
    ask({
      title: `Remove ${u.name}`,
      action: 'Remove',
      danger: true,
      command: `ltc user remove ${u.name}`,
      effect: `${u.name} loses all access at once; apps, volumes and backup plans stay.`,
      body: html`<${AffectedWork} name=${u.name} />`,
      run: async () => {
        await call('DELETE', `/users/${u.name}`);
        load();
        return `${u.name} was removed.`;
      },
    });
  const change = (u) =>
    ask({
      title: `Rights of ${u.name}`,
      action: 'Change',
      form: { role: u.role, projects: (u.projects ?? []).join(' ') },
      command: (f) =>
        `ltc user update ${u.name} ${rightsFlags(f)}` +
        (f.role !== 'admin' && !split(f.projects).length ? " --project '*'" : ''),
      effect: `The new rights apply at once, and any sessions that ${u.name} has open end.`,
      body: (f, s) => html`<${Rights} f=${f} s=${s} /> <${AffectedWork} name=${u.name} rights=${rightsOf(f)} />`,
      run: async (f) => {
        await call('PUT', `/users/${u.name}`, { rights: rightsOf(f) });
        load();
      },
    });
  const renew = (u) =>
    ask({
      title: `New token for ${u.name}`,
      action: 'Create',
      command: `ltc user token ${u.name}`,
      effect: `The old token stops working at once, and ${u.name} is logged out everywhere.`,
      run: async () => {
        setToken(await call('PUT', `/users/${u.name}`, {}));
        load();
      },
    });
  return html`<${Head} title="Users" sub="People who can use this cluster, besides the holder of the admin token.">
      <button onClick=${add}>Add a user</button>
      <${InviteButton} done=${showInvitation} />
    <//>
    ${
      token &&
      html`<${ShownOnce} secret=${token.token} done=${() => setToken(null)}>
        This is ${token.name}'s token. Copy it now; it won't be shown again:
      <//>`
    }
    <${InvitationLink} invitation=${invitation} done=${() => setInvitation(null)} />
    <${Failure} error=${error} />
    ${!list && !error && html`<p class="muted">Loading…</p>`}
    ${
      list?.length === 0 &&
      html`<${Empty} icon="Users" title="No users yet"
        ><p>Give each colleague their own login, for some projects or for all.</p>
        <${InviteButton} done=${showInvitation}
      /><//>`
    }
    ${
      list?.length > 0 &&
      html`<${Table}
        label="Users"
        stacked
        columns=${['Name', 'Role', 'Projects', 'Logs in with', 'Created', html`<span class="sr">Actions</span>`]}
      >
        ${list.map(
          (u) =>
            html`<tr key=${u.name}>
              <td><b>${u.name}</b></td>
              <td><span class="tag">${u.role}</span></td>
              <td data-label="Projects">${u.projects?.join(', ') ?? 'all'}</td>
              <td class="main" data-label="Logs in with">${logsInWith(u)}</td>
              <td class="muted nowrap" data-label="Created" title=${moment(u.created_at)}>
                ${since(u.created_at)} ago
              </td>
              <td class="right nowrap actions">
                <button class="quiet" onClick=${() => change(u)}>Rights</button>
                <button class="quiet" onClick=${() => (u.pending ? inviteAgain(u) : renew(u))}>
                  ${u.pending ? 'Invite again' : 'New token'}
                </button>
                <button class="quiet danger" onClick=${() => drop(u)}>Remove</button>
              </td>
            </tr>`,
        )}
      <//>`
    }`;
}
