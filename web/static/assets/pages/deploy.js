// Deploys a pasted Compose file or a repository, after showing the plan.
import { html, useState } from '../lib.js';
import { call, get } from '../api.js';
import { usePolled } from '../watched.js';
import { Changes, Head, go } from '../ui.js';
import { Variables, valuesOf, verbatim } from '../variables.js';
import { mayChange, ownProject } from '../session.js';
import { pageOf } from './deploys.js';
import { repositoryPath } from './repository.js';

const EXAMPLE = 'services:\n  web:\n    image: lattice/hello\n    ports: ["8080:8080"]';

// pasted and repository each have the requests for one kind of source. apply returns the page that shows the result.
const pasted = {
  request: (f) => ({
    project: f.project,
    files: { 'compose.yaml': f.text },
    variables: valuesOf(f.variables),
    reset: f.reset,
  }),
  plan: (f) => call('POST', '/deploys/plan', pasted.request(f)),
  apply: async (f) => pageOf(f.project, (await call('POST', '/deploys', pasted.request(f))).id),
};
const repository = {
  request(f, stored) {
    const url = f.url.trim(),
      { interval, token, ca, ssh_key, host_key } = stored?.url === url ? stored : {}; // never for another server
    return {
      ...{ url, branch: f.branch.trim(), path: f.path.trim(), interval, ssh_key, host_key },
      ...(url.startsWith('https:') && { token: f.token.trim() || token, ca: f.ca.trim() || ca }),
      variables: valuesOf(f.variables),
    };
  },
  plan: (f, stored) => call('PUT', repositoryPath(f.project) + '?dry_run=true', repository.request(f, stored)),
  async apply(f, stored) {
    let r = await call('PUT', repositoryPath(f.project), repository.request(f, stored));
    for (let i = 0; i < 20 && !r.deploy && !r.done && !r.problem; i++) {
      await new Promise((done) => setTimeout(done, 500)); // the brain is fetching the commit
      r = await get(repositoryPath(f.project)).catch(() => r);
    }
    return r.deploy && r.deploy !== stored?.deploy ? pageOf(f.project, r.deploy) : '/projects/' + f.project;
  },
};

export function Deploy() {
  const [{ value: repositories, error }] = usePolled('/repositories');
  return html`<${Head} title="Deploy" crumb=${html`<a href="/projects">Projects</a>`} /> ${
      !mayChange()
        ? html`<div class="note">You can view projects, but not deploy them.</div>`
        : repositories
          ? html`<${Form} repositories=${repositories} />`
          : html`<p class="muted">${error || 'Loading…'}</p>`
    }`;
}

// blank returns the form for the project in the page's address, with its repository if it has one.
function blank(repositories) {
  const project = new URLSearchParams(location.search).get('project') ?? ownProject() ?? '',
    r = repositories.find((r) => r.project === project);
  const source = { git: !!r, text: '', url: r?.url ?? '', branch: r?.branch ?? '', path: r?.path ?? '' };
  return { project, ...source, token: '', ca: '', variables: [] };
}

// withVariables adds the variables that a plan has found to a form.
function withVariables(f, plan) {
  const hint = (v) => (v.set ? 'unchanged' : v.required ? 'required' : v.default ? 'default: ' + v.default : 'not set'),
    added = (plan.variables ?? []).filter((v) => !f.variables.some((x) => x.name.trim() === v.name));
  return { ...f, variables: [...f.variables, ...added.map((v) => ({ name: v.name, fixed: true, hint: hint(v) }))] };
}

function Form({ repositories }) {
  // A plan is only good for the form that it was made for, so every edit drops it.
  const [{ f, plan, error }, setState] = useState(() => ({ f: blank(repositories) })),
    [busy, setBusy] = useState(false),
    set = (key, value) => setState((s) => ({ f: { ...s.f, [key]: value } })),
    source = f.git ? repository : pasted,
    stored = repositories.find((r) => r.project === f.project);
  const attempt = (work) => async (e) => {
    e.preventDefault();
    setBusy(true);
    await work().catch((err) => setState((s) => ({ f: s.f, error: err.message })));
    setBusy(false);
  };
  const preview = attempt(async () => {
    const plan = await source.plan(f, stored);
    setState((s) => (s.f === f ? { f: withVariables(f, plan), plan } : s));
  });
  const apply = attempt(async () => {
    const page = await source.apply(f, stored);
    if (location.pathname === '/deploy') go(page);
  });
  const ready = plan && !plan.error,
    problem = error || plan?.error;
  return html`<form class="form halves" onSubmit=${preview}>
    <div class="stack">
      <${Fields} f=${f} set=${set} stored=${stored} />
      <section class="card pad">
        <fieldset>
          <legend>Variables</legend>
          ${!f.variables.length && html`<span class="hint">The plan adds the variables that the file uses.</span>`}
          ${f.variables.length > 0 && html`<span class="hint">The project keeps these values for later deploys.</span>`}
          <${Variables} list=${f.variables} set=${(list) => set('variables', list)} />
        </fieldset>
      </section>
    </div>
    <aside class="card pad stack" aria-label="Plan">
      <h2>Plan</h2>
      <div class="stack tight" aria-live="polite">
        ${!plan && !error && html`<span class="muted">Nothing changes until you have seen the plan and applied it.</span>`}
        ${problem && html`<div class="note bad lines" role="alert">${problem}</div>`}
        ${plan && html`<${Plan} plan=${plan} />`} ${ready && html`<${Consequence} f=${f} stored=${stored} />`}
      </div>
      <div class="row">
        <button class=${ready ? '' : 'primary'} disabled=${busy}>Show the plan</button>
        ${ready && html`<button type="button" class="primary" disabled=${busy} onClick=${apply}>Apply</button>`}
        ${busy && html`<span class="muted" role="status">Please wait…</span>`}
      </div>
    </aside>
  </form>`;
}

function Fields({ f, set, stored }) {
  const text = (key) => ({ ...verbatim, name: key, value: f[key], onInput: (e) => set(key, e.target.value) });
  const choice = (git, word) =>
    html`<button
      type="button"
      class=${f.git === git ? 'primary' : ''}
      aria-pressed=${f.git === git}
      onClick=${() => set('git', git)}
    >
      ${word}
    </button>`;
  return html`<section class="card pad">
    <fieldset>
      <legend>What to deploy</legend>
      <div class="row" role="group" aria-label="Source">
        ${choice(false, 'Compose file')} ${choice(true, 'Repository')}
      </div>
      <label class="field">
        Project <span class="hint">a new or an existing one</span>
        <input
          required
          pattern="[a-z0-9]([a-z0-9\\-]*[a-z0-9])?"
          title="Lower-case letters, digits and -"
          maxlength="63"
          placeholder="shop"
          ...${text('project')}
        />
      </label>
      ${
        f.git
          ? html`<${RepositoryFields}
              text=${text}
              https=${f.url.trim().startsWith('https:')}
              stored=${stored?.url === f.url.trim() && stored}
            />`
          : html`<label class="field">
              Compose file
              <textarea class="mono" rows="16" wrap="off" required placeholder=${EXAMPLE} ...${text('text')}></textarea>
            </label>`
      }
      ${
        !f.git &&
        html`<label class="field inline">
          <input type="checkbox" checked=${f.reset} onChange=${(e) => set('reset', e.target.checked)} />
          Undo the settings that were made by hand
        </label>`
      }
    </fieldset>
  </section>`;
}

function RepositoryFields({ text, https, stored }) {
  return html`<label class="field">
      URL <span class="hint">HTTPS or SSH</span>
      <input required placeholder="https://example.com/team/shop.git" ...${text('url')} />
    </label>
    <div class="two">
      <label class="field">Branch<input placeholder="the default branch" ...${text('branch')} /></label>
      <label class="field">Directory or file<input placeholder="the top directory" ...${text('path')} /></label>
    </div>
    ${
      https &&
      html`<label class="field">
          Access token <span class="hint">for a private repository</span>
          <input
            type="password"
            placeholder=${stored?.token ? 'unchanged' : ''}
            ...${text('token')}
            autocomplete="new-password"
          />
        </label>
        <label class="field">
          CA certificate <span class="hint">for a server with a private CA, in PEM format</span>
          <textarea class="mono" rows="2" placeholder=${stored?.ca ? 'unchanged' : ''} ...${text('ca')}></textarea>
        </label>`
    }`;
}

const actions = { create: 'ok', update: 'warn', remove: 'bad' };

function Plan({ plan }) {
  return html`${plan.steps?.map(
    (s) =>
      html`<div class="step">
        <div class="row">
          <span class="tag ${actions[s.action] ?? ''}">${s.action}</span>
          <b>${s.app}</b> <code class="muted wrap">${s.image}</code>
        </div>
        ${s.changes && html`<${Changes} changes=${s.changes} />`}
      </div>`,
  )}
  ${plan.warnings?.map((text) => html`<div class="note lines">${text}</div>`)}`;
}

// Consequence says what applying means for later deploys.
function Consequence({ f, stored }) {
  const text = !f.git
    ? stored && `${f.project} follows ${stored.url}, so the next commit there may undo this.`
    : (stored && stored.url !== f.url.trim() ? `This replaces the repository ${stored.url}. ` : '') +
      'From now on, every new commit on the branch is deployed, with your rights.';
  return text && html`<div class="note info lines">${text}</div>`;
}
