// The differences between releases, and the way back to an earlier one.
import { html, useState } from '../lib.js';
import { call, get } from '../api.js';
import { shortName } from '../store.js';
import { useLoaded } from '../loaded.js';
import { Checkbox, Failure, Icon, Section, ask, showError } from '../ui.js';
import { FileChanges, Plan, changedFiles } from '../plan.js';

// ReleaseChanges compares a successful release with another in the project's list, at first with its predecessor.
/** @param {Props<{ release: API.Release }>} props */
export function ReleaseChanges({ release, list }) {
  const [chosen, choose] = useState();
  const others = list.filter(
    (d) => d.state === 'succeeded' && d.number && isSameSet(d, release) && d.id !== release.id,
  );
  const other = others.find((d) => d.id === chosen) ?? others.find((d) => d.number < release.number) ?? others.at(-1);
  if (!other) return null;

  const [from, to] = [other, release].sort((a, b) => a.number - b.number);
  const choice = html`<label class="field inline nowrap">
    Compare with
    <select value=${other.id} onChange=${(e) => choose(e.target.value)}>
      ${others.map((d) => html`<option value=${d.id}>Release ${d.number}</option>`)}
    </select>
  </label>`;
  return html`<${Section}
    title="Changes"
    sub=${`From release ${from.number} to release ${to.number}.`}
    actions=${choice}
  >
    <${Comparison} key=${other.id} from=${from} to=${to} />
  <//>`;
}

function Comparison({ from, to }) {
  const filesOf = (release) => get(`/deploys/${release.id}/files`);
  const load = () => Promise.all([get(`/deploys/${to.id}/changes?from=${from.number}`), filesOf(from), filesOf(to)]);
  const { value, error } = useLoaded(load, []);
  if (error) return html`<${Failure} error=${error} />`;
  if (!value) return html`<p class="muted">Loading…</p>`;

  const [plan, before, after] = value;
  const steps = plan.steps.filter((step) => step.action !== 'keep');
  const withoutFiles = [after, before].find((source) => !source.files);
  const hasFileChanges = !withoutFiles && changedFiles(before.files, after.files).length > 0;
  return html`<div class="form halves">
    <div class="card pad stack fit">
      ${steps.length ? html`<${Plan} plan=${{ steps }} />` : html`<span class="muted">The services are the same.</span>`}
    </div>
    <div class="card pad stack fit">
      ${
        hasFileChanges
          ? html`<${FileChanges} from=${before.files} to=${after.files} />`
          : html`<span class="muted"
              >${withoutFiles?.read_only ?? "The configuration files are the same. Source code isn't compared."}</span
            >`
      }
    </div>
  </div>`;
}

const isSameSet = (a, b) => a.name === b.name && a.by_hand === b.by_hand;

// hasLaterSnapshot reports whether a later deploy in the project's list took a snapshot before it began.
/** @param {API.Release} release */
export const hasLaterSnapshot = (release, list) =>
  list.some((d) => isSameSet(d, release) && d.number > release.number && d.snapshot);

// These take the plan of a rollback with data. If only a part of the data has snapshots, it names that part in only.
const dataFlags = ({ only }) => ' --restore-data' + (only ? ' --only ' + only.join(',') : '');
const dataLabel = ({ only }) =>
  only ? `Also roll back a part of the data: ${only.join(', ')}` : 'Also roll the data back';

// effectOf says in a sentence what the plan of a rollback does to the site and its data.
/** @param {API.Release} release @param {Partial<API.DeployPlan>} plan @param {boolean} restoresData */
function effectOf({ number }, { steps = [] }, restoresData) {
  const removed = steps.filter((step) => step.action === 'remove').map((step) => shortName(step.app));
  const without = removed.length ? `, without ${new Intl.ListFormat('en-GB').format(removed)}` : '';
  const data = restoresData ? 'and its data goes back too, without the later writes' : 'and its data stays as it is';
  return `The site runs the code and configuration of release ${number} again${without}, ${data}.`;
}

function RollbackDetails({ release, plan: { steps, warnings = [], data_warnings: shown = [] } }) {
  const notes = [
    ...warnings.filter((text) => !shown.includes(text)),
    !steps && 'No service changes.',
    release.by_hand ? 'Other apps stay as they are.' : 'Settings made by hand stay as they are.',
  ];
  return html`<${Plan}
      plan=${{ steps }}
    />${notes.map((text) => text && html`<div class="muted lines">${text}</div>`)}`;
}

// RollBack is a button that shows the plan for going back to a release. started is called with the new release.
/** @param {Props<{ release: API.Release }>} props */
export function RollBack({ release, list, started, quiet }) {
  const [busy, setBusy] = useState(false);
  const request = { project: release.project, release: release.number };
  const confirm = ([plan, withData]) =>
    ask({
      title: `Roll ${release.project} back to release ${release.number}`,
      action: 'Roll back',
      form: { restoreData: false },
      command: (f) =>
        `ltc rollback --project ${release.project} ${release.number}${f.restoreData ? dataFlags(withData) : ''}`,
      danger: true,
      effect: (f) => effectOf(release, f.restoreData ? withData : plan, f.restoreData),
      isComplete: (f) => !(f.restoreData && withData.error),
      body: (f, set) =>
        withData &&
        html`<${Checkbox} f=${f} s=${set} name="restoreData" label=${dataLabel(withData)} />
          ${f.restoreData && withData.data_warnings && html`<div class="note" role="status">${withData.data_warnings.join(' ')}</div>`}
          <${Failure} error=${f.restoreData && withData.error} />`,
      details: (f) => html`<${RollbackDetails} release=${release} plan=${f.restoreData ? withData : plan} />`,
      run: async (f) =>
        started(
          await call('POST', '/deploys/rollback', { ...request, restore_data: f.restoreData, only: withData?.only }),
        ),
    });
  const showPlan = async () => {
    setBusy(true);
    const plan = (restore_data, only) =>
      call('POST', '/deploys/rollback?dry_run=true', { ...request, restore_data, only });
    const planPart = async (refusal) => {
      const command = refusal.remedies?.[0]?.command;
      if (command?.at(-2) !== '--only') throw refusal;
      const only = command.at(-1).split(',');
      return { ...(await plan(true, only)), only };
    };
    // A change by hand has no data of its own, and the refusal names the release to choose instead.
    const offersData = release.by_hand
      ? list.some((d) => d.number > release.number && d.snapshot)
      : hasLaterSnapshot(release, list);
    const withData =
      offersData &&
      plan(true)
        .catch(planPart)
        .catch((err) => ({ error: err.message }));
    await Promise.all([plan(false), withData]).then(confirm, showError);
    setBusy(false);
  };

  return html`<button
    class=${quiet ? 'quiet' : ''}
    aria-label=${'Roll back to release ' + release.number}
    aria-busy=${busy}
    onClick=${showPlan}
  >
    <${Icon} name=${busy ? 'Clock' : 'RotateCcw'} />Roll back
  </button>`;
}
