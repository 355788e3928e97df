// The variables of a project. Their values never reach the browser.
import { html } from '../lib.js';
import { call } from '../api.js';
import { usePolled } from '../watched.js';
import { Table, ask, go } from '../ui.js';
import { Variables, valuesOf } from '../variables.js';
import { mayChange } from '../session.js';
import { moment, shell, since } from '../format.js';
import { pageOf } from './deploys.js';

export function ProjectVariables({ project }) {
  const [{ value, error }, load] = usePolled('/variables'),
    list = value?.filter((v) => v.project === project);
  if (error && !list) return html`<div class="note bad section" role="alert">${error}</div>`;
  if (!list || (!list.length && !mayChange())) return null;
  const edit = () => change(project, [...new Set(list.map((v) => v.name))], load);
  return html`<div class="section">
      <h2>Variables</h2>
      ${mayChange() && html`<button class="quiet" onClick=${edit}>Edit variables</button>`}
    </div>
    ${
      list.length
        ? html`<${Table} label="Variables" columns=${['Variable', 'Origin', 'Changed']}>${list.map(row)}<//>`
        : html`<p class="muted">No variables are set. They act as the project's .env file in every deploy.</p>`
    }`;
}

function origin(v) {
  if (v.from) return `remembered from ${v.file ?? 'the shell'} in ${v.from}`;
  return v.repository ? `set by ${v.user}, only for ${v.repository}` : `set by ${v.user}`;
}

const row = (v) =>
  html`<tr>
    <td><code>${v.name}</code></td>
    <td class="wrap">${origin(v)}</td>
    <td class="nowrap" title=${moment(v.updated_at)}>${since(v.updated_at)} ago</td>
  </tr>`;

// change sends only what the user has changed, and then shows the release.
function change(project, had, done) {
  const changed = (f) => f.list.filter((v) => v.name && v.value !== undefined).map((v) => shell(v.name.trim()) + '=…'),
    removed = (f) => had.filter((name) => !f.list.some((v) => v.name.trim() === name)),
    command = (verb, args) => (args.length ? [`ltc env ${verb} --project ${project} ${args.join(' ')}`] : []);
  ask({
    title: `Variables of ${project}`,
    action: 'Save',
    form: { list: had.map((name) => ({ name, fixed: true, hint: 'unchanged' })) },
    command: (f) =>
      [...command('set', changed(f)), ...command('unset', removed(f).map(shell))].join('\n') ||
      `ltc env list --project ${project}`,
    body: (f, set) =>
      html`<div class="stack tight"><${Variables} list=${f.list} set=${(list) => set('list', list)} /></div>
        <p>Saving makes a release. If that fails, the variables stay as they were.</p>`,
    run: async (f) => {
      const body = { set: valuesOf(f.list), unset: removed(f) };
      if (!changed(f).length && !removed(f).length) return 'Nothing has changed.';
      const [release] = await call('PATCH', '/variables/' + encodeURIComponent(project), body);
      done();
      if (!release) return 'The next deploy uses the new variables.';
      go(pageOf(project, release.id));
      return `${project} is updating.`;
    },
  });
}
