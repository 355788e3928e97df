// What users do with a fork of any kind.
import { html, useState } from './lib.js';
import { call, get } from './api.js';
import { Checkbox, Choice, Copyable, Field, ask, go, showError } from './ui.js';
import { listFlags, words } from './data-forms.js';
import { mayChange } from './session.js';
import { moment, shell } from './format.js';
import { rfc3339, secondsOf } from './moments.js';
import { TimeField, timeValue } from './timeline.js';

export const FORK_POLL_MS = 3000;
/** @returns {`/forks/${string}`} */
export const forkPath = (name) => `/forks/${encodeURIComponent(name)}`;

// expiry says when a fork is deleted.
/** @param {API.ForkStatus} fork */
export function expiry({ expires_at, fixed_expiry, purpose }) {
  if (expires_at) return moment(expires_at) + (fixed_expiry ? '' : ", unless it's used");
  return purpose === 'preview' ? 'with its branch' : 'never';
}

// ForkLogin shows the user name and password for a fork's addresses, on request.
/** @param {{ fork: API.ForkStatus }} props */
export function ForkLogin({ fork }) {
  const [details, setDetails] = useState();
  const reveal = () => get(forkPath(fork.name)).then(setDetails, showError);
  if (fork.public) return 'No password: it is public.';
  if (!mayChange()) return 'Ask an editor for the password.';
  if (!details) return html`<button class="quiet reveal" onClick=${reveal}>Show the password</button>`;
  if (!details.password) return 'Ask an admin for the password.';
  return html`<div class="fork-login">
    <span>User <code>fork</code>, password</span>
    <${Copyable} text=${details.password} label="the password" />
  </div>`;
}

const lifetimes = [
  ['default', 'After a week without use'],
  ['24h', 'In a day'],
  ['168h', 'In a week'],
  ['720h', 'In 30 days'],
  ['0', 'Never'],
];
const sources = {
  current: { text: 'The current data', flag: '', source: {} },
  at: { text: 'The data at an earlier time' },
  backup: { text: 'The latest backup', flag: ' --backup latest', source: { backup: 'latest' } },
  none: { text: 'No data', flag: ' --no-data', source: { no_data: true } },
};

function sourceOf({ data, time }) {
  if (data !== 'at') return sources[data];
  const at = time.at === undefined ? 'TIME' : rfc3339(time.at);
  return { flag: ' --at ' + at, source: { at } };
}

const ttlFlag = ({ ttl }) => ttl && ' --ttl ' + (ttl === '0' ? 'never' : ttl);

/**
 * @param {{ ttl: string }} form
 * @returns {{ ttl?: string, default_ttl?: boolean }}
 */
const lifetimeOf = ({ ttl }) => (ttl === 'default' ? { default_ttl: true } : { ttl: ttl || undefined });

// createFork offers to fork a project, and then opens the fork.
export function createFork(project) {
  ask({
    title: `Fork ${project}`,
    action: 'Fork',
    form: { name: 'staging', data: 'current', ttl: 'default', time: timeValue(secondsOf(Date.now())) },
    isComplete: (f) => f.data !== 'at' || f.time.at !== undefined,
    command: (f) => `ltc fork ${shell(project)} ${shell(f.name)}${sourceOf(f).flag}${ttlFlag(f)}`,
    effect: `The fork gets a copy of the project's apps, variables and secrets; nothing changes in ${project}.`,
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} name="name" label="Name" required />
        <${Choice}
          f=${f}
          s=${set}
          name="data"
          label="Data"
          options=${Object.entries(sources).map(([key, s]) => [key, s.text])}
        />
        ${
          f.data === 'at' &&
          html`<${TimeField} value=${f.time} onChange=${(time) => set('time', time)} />
            <p class="hint">
              Data without point-in-time recovery comes from its last snapshot or backup before that time.
            </p>`
        }
        <${Choice} f=${f} s=${set} name="ttl" label="Delete it" options=${lifetimes} />`,
    details: 'Its addresses have a password.',
    run: async (f) => {
      const request = { name: f.name.trim(), source: sourceOf(f).source, ...lifetimeOf(f) };
      const fork = await call('POST', `/projects/${project}/forks`, request);
      go('/projects/' + fork.name);
    },
  });
}

// changeFork edits a fork's expiry, outgoing connections and password.
/** @param {API.ForkStatus} fork */
export function changeFork(fork, done) {
  ask({
    title: `Change ${fork.name}`,
    action: 'Save',
    form: { ttl: '', allow: fork.allow.join(' '), public: !!fork.public, newPassword: false },
    command: (f) =>
      `ltc fork update ${fork.name}${ttlFlag(f)} ${listFlags('allow', words(f.allow))} --public=${f.public}` +
      (f.newPassword ? ' --new-password' : ''),
    effect: `The fork may have its parent's credentials, so whatever you let it reach can take it for ${fork.parent}.`,
    body: (f, set) =>
      html`<${Choice}
          f=${f}
          s=${set}
          name="ttl"
          label="Delete it"
          options=${[['', 'As before: ' + expiry(fork)], ...lifetimes]}
        />
        <${Field} f=${f} s=${set} name="allow" label="Outgoing connections" hint="Such as 192.0.2.7:443" />
        <${Checkbox} f=${f} s=${set} name="public" label="Let visitors in without a password" />
        <${Checkbox} f=${f} s=${set} name="newPassword" label="Replace the password, and log all visitors out" />`,
    run: async (f) => {
      const change = { ...lifetimeOf(f), allow: words(f.allow), public: f.public, new_password: f.newPassword };
      await call('PATCH', forkPath(fork.name), change);
      done();
    },
  });
}

// refreshFork offers to replace a fork's data with its parent's.
export function refreshFork({ name, parent }, done) {
  ask({
    title: `Replace the data of ${name}?`,
    action: 'Refresh',
    danger: true,
    command: `ltc fork refresh ${name}`,
    effect: `The data of ${name} is replaced with the current data of ${parent}.`,
    details: 'It keeps its apps and variables, and the replaced data is kept for seven days.',
    run: async () => {
      await call('POST', `${forkPath(name)}/refresh`, {});
      done();
    },
  });
}

// removeFork offers to remove a fork. remark is another sentence for the dialog.
export function removeFork({ name, parent }, done, remark) {
  ask({
    title: `Remove ${name}?`,
    action: 'Remove',
    danger: true,
    command: `ltc fork remove ${name}`,
    effect: `Its apps and data are deleted; nothing changes in ${parent}.`,
    details: remark,
    run: async () => {
      await call('DELETE', forkPath(name));
      done();
      return `${name} is being removed.`;
    },
  });
}
