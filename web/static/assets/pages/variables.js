// The variables of a project. Their values only reach the browser on request.
import { html, useState } from '../lib.js';
import { call, get, inProject } from '../api.js';
import { usePolled } from '../watched.js';
import { Checkbox, Copyable, Empty, Failure, Icon, Section, Table, ask, go, toast } from '../ui.js';
import { Variables, valuesOf } from '../variables.js';
import { mayChange } from '../session.js';
import { moment, shell, since } from '../format.js';
import { pageOf } from './deploys.js';

export function ProjectVariables({ project }) {
  const [{ value: list, error }, load] = usePolled(inProject('/variables', project));
  const [revealed, setRevealed] = useState();
  const hide = () => setRevealed(undefined);
  const reveal = () => get(`/variables/${project}`).then(setRevealed, (err) => toast(err.message));
  const edit = () => {
    hide();
    change(project, [...new Set(list.map((v) => v.name))], load);
  };

  const actions = list?.length
    ? html`<button onClick=${revealed ? hide : reveal}>
          <${Icon} name="Eye" />${revealed ? 'Hide values' : 'Show values'}
        </button>
        <button onClick=${edit}><${Icon} name="Pencil" />Edit variables</button>`
    : html`<button onClick=${edit}><${Icon} name="Plus" />Add variables</button>`;
  return html`<${Section}
    title="Variables"
    sub="They act as the project's .env file in every deploy."
    actions=${list && mayChange() && actions}
  >
    <${Failure} error=${error} />
    ${
      list?.length === 0 &&
      html`<${Empty} icon="Variable" title="No variables">
        <p>Apps that are built from source get all of them. In a Compose file, write <code>${'${NAME}'}</code>.</p>
      <//>`
    }
    ${
      list?.length > 0 &&
      html`<${Table} label="Variables" columns=${['Variable', revealed && 'Value', 'Origin', 'Changed']}>
        ${list.map((v) => row(v, revealed))}
      <//>`
    }
  <//>`;
}

// valueOf finds the value of a listed variable among the project's own and remembered values.
/** @param {API.Variable} v */
function valueOf(v, { values = {}, remembered = {} }) {
  const all = [...Object.values(values), ...Object.values(remembered).flatMap((set) => set.values ?? [])];
  return all.find((other) => other.name === v.name && other.from === v.from && other.file === v.file)?.value ?? '';
}

/** @param {API.Variable} v */
function origin(v) {
  if (v.from) return `remembered from ${v.file ?? 'the shell'} in ${v.from}`;
  return v.repository ? `set by ${v.user}, only for ${v.repository}` : `set by ${v.user}`;
}

/** @param {API.Variable} v */
const row = (v, revealed) =>
  html`<tr>
    <td>
      <code>${v.name}</code>${v.hides && html`<div class="reason">Replaces the URL of the database ${v.hides}</div>`}
    </td>
    ${revealed && html`<td class="main"><${Copyable} text=${valueOf(v, revealed)} label=${v.name} /></td>`}
    <td class="main wrap">${origin(v)}</td>
    <td class="nowrap" title=${moment(v.updated_at)}>${since(v.updated_at)} ago</td>
  </tr>`;

// change sends only what the user has changed, and then shows the release.
function change(project, had, done) {
  const changed = (f) => f.list.filter((v) => v.name && v.value !== undefined).map((v) => shell(v.name.trim()) + '=…');
  const removed = (f) => had.filter((name) => !f.list.some((v) => v.name.trim() === name));
  const flags = (f) => `--project ${project}${f.deploy ? '' : ' --no-deploy'}`;
  const command = (verb, f, args) => (args.length ? [`ltc env ${verb} ${flags(f)} ${args.join(' ')}`] : []);
  const unset = (f) => (f.unsetUsed ? 'unset --force' : 'unset');
  ask({
    title: `Variables of ${project}`,
    action: 'Save',
    form: {
      list: had.length ? had.map((name) => ({ name, fixed: true, hint: 'unchanged' })) : [{ name: '', value: '' }],
      deploy: true,
      unsetUsed: false,
    },
    command: (f) =>
      [...command('set', f, changed(f)), ...command(unset(f), f, removed(f).map(shell))].join('\n') ||
      `ltc env list --project ${project}`,
    effect: (f) =>
      f.deploy
        ? 'The services that use a changed variable get new containers; the data in their volumes stays.'
        : 'Nothing restarts, and the next deploy uses the new variables.',
    body: (f, set) =>
      html`<div class="stack tight">
          <${Variables} project=${project} list=${f.list} set=${(list) => set('list', list)} />
        </div>
        <${Checkbox}
          f=${f}
          s=${set}
          name="deploy"
          label="Deploy now"
          hint="If that fails, the variables stay as they were."
        />
        ${
          removed(f).length > 0 &&
          html`<${Checkbox}
            f=${f}
            s=${set}
            name="unsetUsed"
            label="Also remove variables that are in use"
            hint="The apps get an empty value or a default instead."
          />`
        }`,
    run: async (f) => {
      const body = { set: valuesOf(f.list), unset: removed(f), unset_used: f.unsetUsed, no_deploy: !f.deploy };
      if (!changed(f).length && !removed(f).length) return 'Nothing has changed.';
      const [release] = await call('PATCH', `/variables/${encodeURIComponent(project)}`, body);
      done();
      if (!release) return 'The next deploy uses the new variables.';
      go(pageOf(project, release.id));
      return `${project} is updating.`;
    },
  });
}
