// A project's settings for its forks, previews, rehearsals and drills.
import { html } from '../lib.js';
import { call } from '../api.js';
import { Checkbox, Facts, Field, Icon, Section, ask } from '../ui.js';
import { AppCommand, appNames, listFlags, scriptOf, words } from '../data-forms.js';
import { Variables, valuesOf, verbatim } from '../variables.js';
import { mayChange } from '../session.js';
import { shell } from '../format.js';

export const saveForkSettings = (project, change) => call('PATCH', `/projects/${project}/fork-settings`, change);

export function ForkSettings({ project, settings, load }) {
  const { variables, share, secrets = {}, scrub, skip, allow, rehearse } = settings;
  const replaced = Object.entries(secrets).map(([name, other]) => `${other} for ${name}`);
  const rows = [
    ['Variables that differ', variables ? html`<code>${variables.join(', ')}</code>` : 'None'],
    ['Generated values that forks keep', share ? html`<code>${share.join(', ')}</code>` : 'None'],
    ['Secrets that differ', replaced.join(', ') || 'None'],
    ['Scrub commands', scrub?.map((c) => html`<div><code>${scriptOf(c)}</code> in ${c.app}</div>`) ?? 'None'],
    ['Skipped data', skip?.join(', ') ?? 'None'],
    ['Outgoing connections', allow?.join(' ') ?? 'None'],
    ['Rehearsals', rehearse ? 'Each deploy is tried on a fork first' : 'Off'],
  ];
  const button = html`<button onClick=${() => edit(project, settings, load)}>
    <${Icon} name="Pencil" />Edit fork settings
  </button>`;
  return html`<${Section}
    title="Fork settings"
    sub="For new forks, previews, rehearsals and restore drills."
    actions=${mayChange() && button}
  >
    <${Facts} rows=${rows} />
  <//>`;
}

// changeOf returns only what the user has changed, other than the values of variables.
function changeOf(f, before) {
  const isKept = (name) => f.variables.some((v) => v.name.trim() === name);
  /** @type {API.ForkSettingsChange} */
  const change = { unset: before.variables.map((v) => v.name).filter((name) => !isKept(name)) };
  if (f.scrub !== before.scrub) change.scrub = f.scrub.filter((c) => scriptOf(c).trim());
  if (f.skip !== before.skip)
    change.skip = f.skip
      .split('\n')
      .map((line) => line.trim())
      .filter(Boolean);
  if (f.share !== before.share) change.share = words(f.share);
  if (f.allow !== before.allow) change.allow = words(f.allow);
  if (f.rehearse !== before.rehearse) change.rehearse = f.rehearse;
  return change;
}

/**
 * @param {string} project
 * @param {{ name: string, value?: string }[]} variables
 * @param {API.ForkSettingsChange} change
 */
function commandOf(project, variables, { unset, share, scrub, skip, allow, rehearse }) {
  const scripts = scrub?.map((c) => `${c.app}=${scriptOf(c)}`);
  const parts = [
    'ltc fork settings ' + project,
    ...variables.filter((v) => v.name && v.value !== undefined).map((v) => `--env ${shell(v.name.trim())}=…`),
    ...unset.map((name) => '--unset-env ' + shell(name)),
    share && listFlags('share', share),
    scripts && listFlags('scrub', scripts),
    skip && listFlags('skip', skip),
    allow && listFlags('allow', allow),
    rehearse !== undefined && '--rehearse=' + rehearse,
  ];
  return parts.filter(Boolean).join(' ');
}

function edit(project, { variables = [], share = [], scrub = [], skip = [], allow = [], rehearse = false }, done) {
  const before = {
    variables: variables.map((name) => ({ name, fixed: true, hint: 'unchanged' })),
    share: share.join(' '),
    scrub,
    skip: skip.join('\n'),
    allow: allow.join(' '),
    rehearse,
  };
  ask({
    title: `Fork settings of ${project}`,
    action: 'Save',
    form: before,
    command: (f) => commandOf(project, f.variables, changeOf(f, before)),
    effect: `These settings are for new forks; the apps and data of ${project} stay as they are.`,
    body: (f, set) =>
      html`<fieldset class="field-group">
          <legend>Variables that differ</legend>
          <span class="hint">Give forks test keys instead of the real ones.</span>
          <${Variables} project=${project} list=${f.variables} set=${(list) => set('variables', list)} />
        </fieldset>
        <${Field}
          f=${f}
          s=${set}
          name="share"
          label="Generated values that forks keep"
          hint="Variables that the data needs, such as ENCRYPTION_KEY. Forks get new values for a template's other secrets."
        />
        <${Scrub} project=${project} list=${f.scrub} set=${(list) => set('scrub', list)} />
        <label class="field">
          Skipped data <span class="hint">Volumes or mounted paths that start empty, one on each line.</span>
          <textarea
            name="skip"
            rows="2"
            ...${verbatim}
            value=${f.skip}
            onInput=${(e) => set('skip', e.target.value)}
          ></textarea>
        </label>
        <${Field}
          f=${f}
          s=${set}
          name="allow"
          label="Outgoing connections"
          hint="Such as 192.0.2.7:443. Allow little: forks may have the project's credentials."
        />
        <${Checkbox} f=${f} s=${set} name="rehearse" label="Rehearse each deploy on a fork first" />`,
    run: async (f) => {
      await saveForkSettings(project, { ...changeOf(f, before), set: valuesOf(f.variables) });
      done();
      return 'The fork settings are saved.';
    },
  });
}

function Scrub({ project, list, set }) {
  return html`<fieldset class="field-group">
    <legend>Scrub commands</legend>
    <span class="hint">They run in the fork before anyone sees its data, to remove personal details.</span>
    ${list.map(
      (command, i) =>
        html`<${AppCommand}
          project=${project}
          value=${command}
          set=${(value) => set(list.with(i, value))}
          placeholder="./manage.py anonymize"
        >
          <button type="button" aria-label=${`Remove command ${i + 1}`} onClick=${() => set(list.toSpliced(i, 1))}>
            Remove
          </button>
        <//>`,
    )}
    <div>
      <button type="button" onClick=${() => set([...list, { app: appNames(project)[0] }])}>Add a command</button>
    </div>
  </fieldset>`;
}
