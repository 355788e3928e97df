// The forks of a project, and the facts about a project that is a fork.
import { html, useState } from '../lib.js';
import { call } from '../api.js';
import { usePolled } from '../watched.js';
import { Field, Link, Table, ask, go } from '../ui.js';
import { mayChange } from '../session.js';
import { moment, shell } from '../format.js';

const POLL_MS = 2000;
const pathOf = (name) => '/forks/' + encodeURIComponent(name);
const words = (text) => text.split(/\s+/).filter(Boolean);

// useForks returns all forks that the user may see, an error, and a function that loads them again.
export function useForks() {
  const [{ value, error }, load] = usePolled('/forks', POLL_MS);
  return { all: value, error, load };
}

function State({ fork: { state, error, asleep, progress, waiting } }) {
  let [dot, text] = ['warn', progress || state];
  if (state === 'ready') [dot, text] = asleep ? ['muted', 'asleep'] : ['ok', 'ready'];
  if (waiting) [dot, text] = ['warn', 'waiting'];
  if (error && state !== 'removing') [dot, text] = ['bad', state === 'ready' ? 'has a problem' : state];
  return html`<span class="dot ${dot}"></span> ${text}`;
}

function expiry({ expires_at, purpose }) {
  if (expires_at) return moment(expires_at);
  return purpose === 'preview' ? 'with its branch' : 'never';
}

// Forks lists the forks of a project, unless that is a fork itself.
export function Forks({ project, forks: { all, error } }) {
  if (error && !all) return html`<div class="note bad section" role="alert">${error}</div>`;
  const list = all?.filter((f) => f.parent === project);
  if (!all || all.some((f) => f.name === project) || (!list.length && !mayChange())) return null;
  return html`<div class="section">
      <h2>Forks</h2>
      ${mayChange() && html`<button class="quiet" onClick=${() => create(project)}>Fork this project</button>`}
    </div>
    ${
      list.length
        ? html`<${Table} label="Forks" columns=${['Fork', 'Kind', 'State', 'Address', 'Expires']}>
            ${list.map(
              (f) =>
                html`<tr key=${f.name}>
                  <td class="nowrap"><a class="appname" href=${'/projects/' + f.name}>${f.name}</a></td>
                  <td>${f.purpose} ${f.branch && html`of <code>${f.branch}</code>`}</td>
                  <td class="nowrap"><${State} fork=${f} /></td>
                  <td class="nowrap">${f.urls.length ? html`<${Link} url=${f.urls[0]} />` : '–'}</td>
                  <td class="nowrap">${expiry(f)}</td>
                </tr>`,
            )}
          <//>`
        : html`<p class="muted">A fork is a copy of the project and its data, in which you can try things safely.</p>`
    }
    <${Settings} project=${project} />
    <${Drill} project=${project} />`;
}

// Settings describes those of a project's settings for forks that aren't the defaults.
function Settings({ project }) {
  const [{ value }] = usePolled('/projects', 30000),
    { previews, rehearse, variables, scrub, skip, allow } = value?.find((p) => p.name === project)?.forks ?? {};
  const sentences = [
    previews?.branches &&
      `Branches that match ${previews.branches.join(' or ')} get a preview ` +
        `${previews.data ? 'with' : 'without'} the project's data and secrets.`,
    rehearse && 'Each deploy is rehearsed on a fork first.',
    variables && `Forks have other values for ${variables.join(', ')}.`,
    scrub && `A command in ${scrub.map((c) => c.app).join(' and ')} scrubs the data of forks.`,
    skip && `Forks don't get the data in ${skip.join(', ')}.`,
    allow && `New forks may connect to ${allow.join(', ')}.`,
  ].filter(Boolean);
  return sentences.length > 0 && html`<p class="muted">${sentences.join(' ')}</p>`;
}

// Drill says when a restore of the project's backups last worked.
function Drill({ project }) {
  const [{ value }] = usePolled('/backup-status', 30000),
    drill = value?.drills?.find((d) => d.project === project);
  if (!drill) return null;
  const sentences = [
    drill.error && `The last restore drill has failed: ${drill.error}.`,
    drill.passed_at ? `A restore drill last passed at ${moment(drill.passed_at)}.` : 'No restore drill has passed yet.',
    drill.paused
      ? 'Drills are paused, because no plan backs up the project.'
      : drill.next_at && `The next is due at ${moment(drill.next_at)}.`,
  ].filter(Boolean);
  return html`<p class=${drill.error ? 'bad' : 'muted'}>${sentences.join(' ')}</p>`;
}

// AboutFork shows nothing unless the project is a fork.
export function AboutFork({ project, forks: { all, load } }) {
  const fork = all?.find((f) => f.name === project);
  if (!fork) return null;
  const rows = [
    ['State', html`<${State} fork=${fork} />`],
    ['Waiting', fork.waiting],
    ['Parent', html`<a href=${'/projects/' + fork.parent}>${fork.parent}</a>`],
    ['Branch', fork.branch],
    ['Login', fork.public ? 'none: the fork is public' : html`<${Login} name=${project} />`],
    ['Data', fork.data_at ? 'from ' + moment(fork.data_at) : 'none'],
    ['Outgoing', fork.allow.join(' ') || 'no connections'],
    ['Expires', expiry(fork)],
    ['Left out', fork.left_out?.map((text) => html`<div>${text}</div>`)],
    ['Notes', fork.notes?.map((text) => html`<div>${text}</div>`)],
  ].filter(([, value]) => value);
  return html`<div class="section">
      <h2>A ${fork.purpose} of ${fork.parent}</h2>
      ${
        mayChange() &&
        fork.state !== 'removing' &&
        html`<div>
          <button class="quiet" onClick=${() => change(fork, load)}>Change</button>
          ${!fork.source?.empty && html`<button class="quiet" onClick=${() => refresh(fork, load)}>Refresh data</button>`}
          <button class="quiet" onClick=${() => remove(fork)}>Remove fork</button>
        </div>`
      }
    </div>
    ${fork.error && html`<${Problem} fork=${fork} />`}
    <dl class="card kv flush">
      ${rows.map(
        ([label, value]) =>
          html`<dt>${label}</dt>
            <dd>${value}</dd>`,
      )}
    </dl>
    <h2 class="section">Services</h2>`;
}

// Problem loads the details of a fork's error, which lists don't have.
function Problem({ fork }) {
  const [{ value }] = usePolled(pathOf(fork.name));
  return html`<div class="note bad" role="alert">${value?.error ?? fork.error}</div>`;
}

function Login({ name }) {
  const [text, setText] = useState('');
  const reveal = () =>
    call('GET', pathOf(name)).then(
      ({ password }) =>
        setText(password ? html`user <code>fork</code>, password <code>${password}</code>` : 'Ask an admin.'),
      (e) => setText(e.message),
    );
  if (!mayChange()) return 'It has a password, which editors can see.';
  return text || html`<button class="quiet" onClick=${reveal}>Show the password</button>`;
}

function Choice({ f, set, name, label, options }) {
  return html`<label class="field">
    ${label}
    <select value=${f[name]} onChange=${(e) => set(name, e.target.value)}>
      ${options.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
    </select>
  </label>`;
}

const lifetimes = [
  ['24h', 'In a day'],
  ['168h', 'In a week'],
  ['720h', 'In 30 days'],
  ['0', 'Never'],
];
const sources = {
  current: { text: 'The current data', flag: '', source: {} },
  backup: { text: 'The latest backup', flag: ' --backup latest', source: { backup: 'latest' } },
  none: { text: 'No data', flag: ' --no-data', source: { no_data: true } },
};
const ttlFlag = ({ ttl }) => ttl && ' --ttl ' + (ttl === '0' ? 'never' : ttl);

function create(project) {
  ask({
    title: `Fork ${project}`,
    action: 'Fork',
    form: { name: 'staging', data: 'current', ttl: '168h' },
    command: (f) => `ltc fork ${shell(project)} ${shell(f.name)}${sources[f.data].flag}${ttlFlag(f)}`,
    body: (f, set) =>
      html`<${Field} f=${f} s=${set} name="name" label="Name" required />
        <${Choice}
          f=${f}
          set=${set}
          name="data"
          label="Data"
          options=${Object.entries(sources).map(([key, s]) => [key, s.text])}
        />
        <${Choice} f=${f} set=${set} name="ttl" label="Delete it" options=${lifetimes} />
        <p>The fork gets the project's apps, variables and secrets. Its addresses have a password.</p>`,
    run: async (f) => {
      const request = { name: f.name.trim(), source: sources[f.data].source, ttl: f.ttl },
        fork = await call('POST', `/projects/${encodeURIComponent(project)}/forks`, request);
      go('/projects/' + fork.name);
    },
  });
}

function change(fork, done) {
  const allowFlags = (f) =>
    words(f.allow)
      .map((rule) => ' --allow ' + shell(rule))
      .join('') || ' --allow none';
  ask({
    title: `Change ${fork.name}`,
    action: 'Save',
    form: { ttl: '', allow: fork.allow.join(' '), public: !!fork.public },
    command: (f) => `ltc fork update ${fork.name}${ttlFlag(f)}${allowFlags(f)} --public=${f.public}`,
    body: (f, set) =>
      html`<${Choice}
          f=${f}
          set=${set}
          name="ttl"
          label="Delete it"
          options=${[['', 'As before: ' + expiry(fork)], ...lifetimes]}
        />
        <${Field} f=${f} s=${set} name="allow" label="Outgoing connections" hint="such as 192.0.2.7:443" />
        <p>The fork may have its parent's credentials, so whatever it reaches can take it for ${fork.parent}.</p>
        <label class="field inline">
          <input type="checkbox" checked=${f.public} onChange=${(e) => set('public', e.target.checked)} />
          Ask visitors for no password
        </label>`,
    run: async (f) => {
      await call('PATCH', pathOf(fork.name), { ttl: f.ttl || undefined, allow: words(f.allow), public: f.public });
      done();
    },
  });
}

function refresh({ name, parent }, done) {
  ask({
    title: `Replace the data of ${name}?`,
    action: 'Refresh',
    danger: true,
    command: `ltc fork refresh ${name}`,
    body: html`<p>Its data is deleted, and it gets the current data of ${parent}. It keeps its apps and variables.</p>`,
    run: async () => {
      await call('POST', pathOf(name) + '/refresh', {});
      done();
    },
  });
}

function remove({ name, parent }) {
  ask({
    title: `Remove ${name}?`,
    action: 'Remove',
    danger: true,
    command: `ltc fork remove ${name}`,
    body: html`<p>Its apps and data are deleted. Nothing changes in ${parent}.</p>`,
    run: async () => {
      await call('DELETE', pathOf(name));
      go('/projects/' + parent);
      return `${name} is being removed.`;
    },
  });
}
