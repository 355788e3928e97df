// The form that runs an image as a new app.
import { html, useState } from '../lib.js';
import { call } from '../api.js';
import { usePolled } from '../watched.js';
import { projectOf } from '../store.js';
import { Failure, Field, go, Head, projectInput, toast } from '../ui.js';
import { DraftNotes, FieldGroups, useDraft } from '../app-form.js';
import { Variables, valuesOf } from '../variables.js';
import { fullName, mayChange } from '../session.js';

export function Create() {
  const [{ value: fields, error }] = usePolled('/app-form', 30000);
  return html`<${Head}
      title="Create an app"
      sub="Run a single image. Only its name and the image are required."
      crumb=${html`<a href="/apps">Apps</a>`}
    />
    ${!fields && html`<${Failure} error=${error} />`}
    ${!mayChange() && html`<div class="note">You can view apps, but not create them.</div>`}
    ${mayChange() && fields && html`<${CreateForm} fields=${fields} />`}`;
}

function CreateForm({ fields }) {
  const [typed, setTyped] = useState({ name: '' });
  const [variables, setVariables] = useState([]);
  const [project, setProject] = useState(new URLSearchParams(location.search).get('project')); // null: the page isn't about a project
  const short = typed.name.trim();
  const needsProject = project && project !== 'default' && short && !short.includes('.');
  const name = needsProject ? `${short}.${project}` : fullName(short);
  const body = {
    values: { ...typed, name },
    env: Object.fromEntries(variables.filter((v) => v.name).map((v) => [v.name.trim(), v.value])),
  };

  const { draft, failure, busy, submit } = useDraft('/app-form', body, async ({ app }) => {
    valuesOf(variables); // throws if a name is listed twice
    await call('POST', '/apps', app);
    toast(`${app.name} was created.`);
    go(project ? '/projects/' + projectOf(app.name) : '/apps/' + app.name);
  });
  const change = (field, text) => setTyped((old) => ({ ...old, [field.name]: text }));

  return html`<form class="form app-form" onSubmit=${submit}>
    <div class="stack fit">
      ${
        project !== null &&
        html`<section class="card pad">
          <${Field}
            f=${{ project }}
            s=${(_, text) => setProject(text)}
            name="project"
            label="Project"
            hint="A new or an existing one"
            ...${projectInput}
          />
        </section>`
      }
      <${FieldGroups} fields=${fields} typed=${typed} errors=${draft.errors} disabled=${busy} change=${change} />
      <section class="card pad">
        <fieldset>
          <legend>Environment</legend>
          <${Variables} project=${projectOf(name)} list=${variables} set=${setVariables} />
        </fieldset>
      </section>
    </div>
    <aside class="card pad stack fit">
      <h2>New app</h2>
      <div class="muted">It starts right away. You can change its settings later.</div>
      <${DraftNotes} draft=${draft} failure=${failure} />
      <button class="primary" disabled=${busy}>${busy ? 'Creating…' : 'Create'}</button>
    </aside>
  </form>`;
}
