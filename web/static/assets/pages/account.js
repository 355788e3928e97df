import { html, useEffect, useState } from '../lib.js';
import { call, get, keepSession } from '../api.js';
import { connect, disconnect } from '../store.js';
import { Checkbox, Empty, Field, Head, Icon, Section, ShownOnce, Table, ask, toast } from '../ui.js';
import { moment } from '../format.js';
import { mayChange, session } from '../session.js';
import { split } from './people.js';

const isNamedToken = () => session.name.includes('/');

/**
 * @template {string} P
 * @param {Path<'GET', P>} path
 * @returns {[Reply<'GET', P> | null, () => Promise<void>]}
 */
function useList(path) {
  const [list, set] = useState(null),
    load = () => get(path).then(set, (e) => toast(e.message));
  useEffect(() => {
    load();
  }, []);
  return [list, load];
}

// Credentials lists the user's tokens or keys, each of which can be removed.
function Credentials({ title, about, empty, add, list, columns, remove }) {
  return html`<${Section} title=${title} sub=${about} actions=${add}>
    ${list?.length === 0 && empty}
    ${
      list?.length > 0 &&
      html`<${Table} label=${title} stacked columns=${[...Object.keys(columns), html`<span class="sr">Actions</span>`]}>
        ${list.map(
          (item) =>
            html`<tr>
              ${Object.entries(columns).map(([name, cell], i) => html`<td data-label=${i ? name : null}>${cell(item)}</td>`)}
              <td class="right actions">
                <button class="quiet danger" aria-label=${'Remove ' + item.name} onClick=${() => remove(item)}>
                  Remove
                </button>
              </td>
            </tr>`,
        )}
      <//>`
    }
  <//>`;
}

function Tokens({ show }) {
  const [list, load] = useList('/named-tokens');
  const add = () =>
    ask({
      title: 'Create a token',
      action: 'Create',
      form: { name: '', projects: '', days: '90', readOnly: false, previews: false },
      command: (f) =>
        [
          `ltc token add ${f.name || 'NAME'}`,
          ...split(f.projects).map((p) => '--project ' + p),
          f.readOnly && '--role viewer',
          f.previews && '--previews',
          f.days && `--ttl ${f.days}d`,
        ]
          .filter(Boolean)
          .join(' '),
      effect: 'The token lets a script act with your rights, or with fewer, and is shown only once.',
      body: (f, s) =>
        html`<${Field} f=${f} s=${s} name="name" label="Name" required />
          <${Field}
            f=${f}
            s=${s}
            name="projects"
            label="Only in these projects"
            hint="Leave empty for all your projects"
          />
          <${Field}
            f=${f}
            s=${s}
            name="days"
            label="Expires after this many days"
            hint="Leave empty for no expiry"
            type="number"
            min="1"
          />
          ${mayChange() && html`<${Checkbox} f=${f} s=${s} name="readOnly" label="Read-only" />`}
          ${mayChange() && html`<${Checkbox} f=${f} s=${s} name="previews" label="Only for previews" />`}`,
      run: async (f) => {
        const ttl = f.days ? `${24 * f.days}h` : undefined;
        const role = f.readOnly ? 'viewer' : undefined;
        /** @type {API.NamedTokenRequest} */
        const request = { name: f.name, role, projects: split(f.projects), ttl, previews: f.previews };
        show(await call('POST', '/named-tokens', request));
        load();
      },
    });
  const remove = (t) =>
    ask({
      title: `Remove the token ${t.name}`,
      action: 'Remove',
      danger: true,
      command: `ltc token remove ${t.user}/${t.name}`,
      effect: 'The token stops working at once; the apps that it has deployed keep running.',
      run: () => call('DELETE', `/named-tokens/${t.id}`).then(() => void load()),
    });
  const columns = {
    Name: (t) => html`<b>${t.user === session.name ? t.name : `${t.user}/${t.name}`}</b>`,
    Role: (t) => t.role ?? "the user's",
    Projects: (t) => t.projects?.join(', ') ?? "the user's",
    Expires: (t) => (t.expires_at ? moment(t.expires_at) : 'never'),
  };
  return html`<${Credentials}
    title="Named tokens"
    empty=${html`<${Empty} icon="KeyRound" title="No tokens yet" />`}
    about="Give each script or CI job its own token, with only the projects that it needs."
    add=${html`<button onClick=${add}><${Icon} name="Plus" />Create a token</button>`}
    list=${list}
    columns=${columns}
    remove=${remove}
  />`;
}

function Keys() {
  const [list, load] = useList('/ssh-keys');
  const add = () =>
    ask({
      title: 'Add an SSH key',
      action: 'Add',
      form: { name: '', key: '' },
      effect: 'Anybody with its private key can use Git and SSH with your rights.',
      body: (f, s) =>
        html`<${Field} f=${f} s=${s} name="name" label="Name" required />
          <${Field}
            f=${f}
            s=${s}
            name="key"
            label="Public key"
            hint="The content of a file such as ~/.ssh/id_ed25519.pub"
            required
          />`,
      run: (f) => call('POST', '/ssh-keys', f).then(() => void load()),
    });
  // An admin sees everybody's keys, and two users can have keys with the same name.
  const uniqueName = (k) =>
    list.some((other) => other !== k && other.name === k.name) ? `${k.user}:${k.name}` : k.name;
  const remove = (k) =>
    ask({
      title: `Remove the key ${k.name}`,
      action: 'Remove',
      danger: true,
      command: `ltc ssh-key remove ${uniqueName(k)}`,
      effect: 'The key stops working, and its open connections end at once.',
      run: () => call('DELETE', `/ssh-keys/${encodeURIComponent(uniqueName(k))}`).then(() => void load()),
    });
  const columns = {
    Name: (k) => html`<b>${k.name}</b>`,
    User: (k) => k.user,
    Fingerprint: (k) => html`<code class="clip" title=${k.fingerprint}>${k.fingerprint}</code>`,
  };
  return html`<${Credentials}
    title="SSH keys"
    empty=${html`<${Empty} icon="Terminal" title="No keys yet" />`}
    about="These let you deploy with git push, and reach your apps with ssh."
    add=${html`<button onClick=${add}><${Icon} name="Plus" />Add an SSH key</button>`}
    list=${list}
    columns=${columns}
    remove=${remove}
  />`;
}

// changeAccount changes the password or the token, which ends all of the user's sessions, and logs in again.
async function changeAccount(change) {
  disconnect();
  try {
    const user = await call('PUT', '/account', change);
    const renewed = await call(
      'POST',
      '/session',
      user.token ? { token: user.token } : { name: user.name, password: change.password },
    );
    keepSession(renewed);
    Object.assign(session, renewed);
    return user;
  } finally {
    connect();
  }
}

const CurrentPassword = ({ f, s }) =>
  session.password &&
  html`<${Field}
    f=${f}
    s=${s}
    name="current"
    label="Current password"
    type="password"
    autocomplete="current-password"
    required
  />`;

export function Account() {
  const [token, show] = useState(null);
  const changePassword = () =>
    ask({
      title: 'Change your password',
      action: 'Change',
      form: { current: '', password: '' },
      command: 'ltc user passwd',
      effect: 'You will be logged out in other browsers.',
      body: (f, s) =>
        html`<${CurrentPassword} f=${f} s=${s} />
          <${Field}
            f=${f}
            s=${s}
            name="password"
            label="New password"
            type="password"
            autocomplete="new-password"
            minlength="10"
            required
          />`,
      run: (f) =>
        changeAccount({ password: f.password, current_password: f.current }).then(() => 'Your password was changed.'),
    });
  const replaceToken = () =>
    ask({
      title: 'Replace your token',
      action: 'Replace',
      form: { current: '' },
      command: 'ltc user token ' + session.name,
      effect: 'The token that your ltc uses stops working at once; named tokens stay.',
      body: (f, s) => html`<${CurrentPassword} f=${f} s=${s} />`,
      run: async (f) => show(await changeAccount({ new_token: true, current_password: f.current })),
    });

  const projects = session.projects ? ' of ' + session.projects.join(', ') : '';
  const hasAccount = session.name !== 'admin' && !isNamedToken();
  return html`<${Head}
      title="Your account"
      sub=${`You are logged in as ${session.name}, with the role ${session.role}${projects}.`}
    >
      ${hasAccount && html`<button onClick=${replaceToken}>Replace your token</button>`}
      ${hasAccount && html`<button onClick=${changePassword}>Change your password</button>`}
    <//>
    ${
      token &&
      html`<${ShownOnce} secret=${token.token} done=${() => show(null)}
        >Copy the new token now; it won't be shown again:<//
      >`
    }
    ${
      isNamedToken()
        ? html`<p class="muted">A named token can't manage passwords, keys or tokens.</p>`
        : html`<${Tokens} show=${show} />${mayChange() && html`<${Keys} />`}`
    }`;
}
