// The actions of an app. Each one previews its effect first.
import { html } from './lib.js';
import { app, call } from './api.js';
import { Checkbox, Choice, ask, go } from './ui.js';
import { count } from './format.js';

/** @param {API.LiveApp} spec */
const named = (spec) => spec?.volumes?.some((v) => !v.source.includes('://'));
const inFlight = (n) => Math.max(1, Math.floor(n / 4));
export const steps = (n, spec) =>
  named(spec)
    ? html`Because it has volumes, each old container stops before its new one starts,
      ${inFlight(n) === 1 ? 'one at a time' : `${inFlight(n)} at a time`}.`
    : html`New containers start before old ones stop,
      ${inFlight(n) === 1 ? 'one at a time' : `${inFlight(n)} at a time`}. No request fails.`;

/** @param {API.LiveApp} spec */
export function scale(spec) {
  ask({
    title: `Scale ${spec.name}`,
    action: 'Scale',
    form: { n: spec.instances },
    command: (f) => `ltc scale ${spec.name} ${f.n}`,
    body: (f, set) =>
      html`<label class="field">
          Instances
          <input
            type="number"
            min="0"
            max="1000"
            required
            value=${f.n}
            onInput=${(e) => set('n', e.target.valueAsNumber)}
          />
        </label>
        <p role="status">${said(spec, f.n)}</p>`,
    run: async (f) => {
      await call('PUT', `${app(spec.name)}/instances`, { instances: f.n });
      return `${spec.name} is scaling to ${count(f.n, 'instance')}.`;
    },
  });
}

/** @param {API.LiveApp} spec */
function said(spec, n) {
  const d = n - spec.instances;
  if (!Number.isInteger(n) || n < 0) return 'Enter the number of instances.';
  if (spec.held)
    return (
      `The feature ${spec.held} is disabled, so nothing starts now. ` +
      `When it's enabled again, ${count(n, 'instance')} will run.`
    );
  if (spec.stopped)
    return `${spec.name} is stopped, so nothing starts now. When you start it, ${count(n, 'instance')} will run.`;
  if (d > 0)
    return `${count(d, 'new instance')} will start${spec.memory_mb ? `, each with ${spec.memory_mb} MiB` : ''}.`;
  if (d < 0)
    return (
      `${count(-d, 'instance')} will stop after finishing open requests. ` +
      (n === 0 ? 'The app will no longer answer.' : '')
    );
  return 'Nothing changes.';
}

/** @param {API.LiveApp} spec */
export function restart(spec) {
  ask({
    title: `Restart ${spec.name}`,
    action: 'Restart',
    command: `ltc restart ${spec.name}`,
    body: html`<p>All ${count(spec.instances, 'instance')} get new containers. ${steps(spec.instances, spec)}</p>`,
    run: async () => {
      await call('POST', `${app(spec.name)}/restart`, {});
      return `${spec.name} is restarting.`;
    },
  });
}

/** @param {API.LiveInstance} i */
export function replace(i) {
  ask({
    title: `Replace ${i.app}/${i.index}`,
    action: 'Replace',
    danger: true,
    command: `ltc restart ${i.app}/${i.index}`,
    body: html`<p>
      A new container replaces instance ${i.index}${i.cell ? ' on ' + i.cell : ''}. The old one stops when the new one
      is healthy. Anything it keeps in memory, or on disk outside a volume, is lost.
    </p>`,
    run: async () => {
      await call('POST', `${app(i.app)}/restart`, { index: i.index });
      return `${i.app}/${i.index} is being replaced.`;
    },
  });
}

/** @param {API.LiveApp} spec */
export function update(spec) {
  ask({
    title: `Update the image of ${spec.name}`,
    action: 'Update',
    form: { image: spec.image, strategy: 'rolling' },
    command: (f) =>
      `ltc update ${spec.name} --image ${f.image}${f.strategy === 'rolling' ? '' : ' --strategy ' + f.strategy}`,
    body: (f, set) =>
      html`<label class="field">
          Image
          <input
            required
            value=${f.image}
            autocapitalize="none"
            spellcheck=${false}
            onInput=${(e) => set('image', e.target.value)}
          />
        </label>
        <${Choice}
          f=${f}
          s=${set}
          name="strategy"
          label="Strategy"
          options=${[
            ['rolling', 'Rolling: start new instances first'],
            ['recreate', 'Recreate: stop old instances first'],
            ['canary', 'Canary: update one, then wait for you'],
          ]}
        />
        <p>
          ${
            f.strategy === 'recreate'
              ? 'All instances stop before the first new one starts. The app is down in between.'
              : f.strategy === 'canary'
                ? 'One instance gets the new image. The others follow when you promote it.'
                : steps(spec.instances, spec)
          }
          If the new version doesn't start, the old one comes back automatically.
        </p>`,
    run: async (f) => {
      const { app: now } = await call('GET', app(spec.name));
      await call('PUT', app(spec.name), { app: { ...now, image: f.image.trim() }, strategy: f.strategy });
      return `${spec.name} is updating to ${f.image.trim()}.`;
    },
  });
}

/** @param {API.LiveApp} spec */
export function stop(spec) {
  ask({
    title: `Stop ${spec.name}`,
    action: 'Stop',
    danger: true,
    command: `ltc stop ${spec.name}`,
    body: html`<p>
      All ${count(spec.instances, 'instance')} stop, and ${spec.name} no longer answers. Its settings and revisions are
      kept; <b>Start</b> runs it again.
    </p>`,
    run: async () => {
      await call('POST', `${app(spec.name)}/stop`);
      return `${spec.name} is stopping.`;
    },
  });
}

/** @param {API.LiveApp} spec */
export async function start(spec) {
  await call('POST', `${app(spec.name)}/start`);
}

/** @param {API.LiveApp} spec */
export function remove(spec) {
  ask({
    title: `Remove ${spec.name}`,
    action: 'Remove permanently',
    danger: true,
    form: { name: '', volumes: false },
    command: (f) => `ltc remove ${spec.name}${f.volumes ? ' --volumes' : ''}`,
    body: (f, set) =>
      html`<p>
          All ${count(spec.instances, 'instance')} stop, and the app's settings, environment and revisions are deleted.
          This can't be undone.${named(spec) && !f.volumes && ' Its volumes are kept for an app with the same name.'}
        </p>
        ${
          named(spec) &&
          html`<${Checkbox} f=${f} s=${set} name="volumes" label="Also delete its volumes and everything in them" />`
        }
        <label class="field">
          Type <b>${spec.name}</b> to confirm
          <input
            required
            pattern=${spec.name}
            autocapitalize="none"
            autocomplete="off"
            value=${f.name}
            onInput=${(e) => set('name', e.target.value)}
          />
        </label>`,
    run: async (f) => {
      if (f.name !== spec.name) throw new Error(`Type ${spec.name} to confirm.`);
      await call('DELETE', `${app(spec.name)}${f.volumes ? '?volumes=true' : ''}`);
      go('/apps');
      return `${spec.name} was removed.`;
    },
  });
}

/** @param {API.LiveApp} spec */
export function rollback(spec, revision) {
  ask({
    title: `Go back to revision ${revision}`,
    action: 'Roll back',
    command: `ltc rollback ${spec.name} ${revision}`,
    body: html`<p>
      ${spec.name} goes back to revision ${revision}. ${steps(spec.instances, spec)} The number of instances and the
      routes don't change.
    </p>`,
    run: async () => {
      await call('POST', `${app(spec.name)}/rollback`, { revision });
      return `${spec.name} is rolling back to revision ${revision}.`;
    },
  });
}

export function drain(cell, instances) {
  ask({
    title: `Drain ${cell}`,
    action: 'Drain',
    danger: true,
    command: `ltc cell drain ${cell}`,
    body: html`<p>
      ${count(instances, 'instance')} move to other cells, a few at a time; each old one stops after its replacement is
      healthy. ${cell} gets no new instances until you undrain it. Instances with a volume on this cell stay here.
    </p>`,
    run: async () => {
      await call('PUT', `/cells/${encodeURIComponent(cell)}/drain`, {});
      return `${cell} is draining.`;
    },
  });
}
export const undrain = (cell) => call('DELETE', `/cells/${encodeURIComponent(cell)}/drain`);
