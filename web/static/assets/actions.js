// The actions of an app. Each one previews its effect first.
import { html } from './lib.js';
import { app, call } from './api.js';
import { Checkbox, Choice, ask, go } from './ui.js';
import { count } from './format.js';

/** @param {API.LiveApp} spec */
const named = (spec) => spec?.volumes?.some((v) => !v.source.includes('://'));
const inFlight = (n) => Math.max(1, Math.floor(n / 4));
const stopsFirst = (spec) => spec.compose || named(spec);

// meanwhile is the end of a sentence about giving an app new containers: what that means for its visitors and its data.
export function meanwhile(spec) {
  const service = stopsFirst(spec) ? 'may be down for a moment' : 'keeps answering meanwhile';
  return `${service}; only files outside volumes are lost`;
}

// steps says how the containers of an app are replaced.
export function steps(spec) {
  if (spec.compose) return 'Its containers are replaced.';
  const pace = inFlight(spec.instances) === 1 ? 'one at a time' : `${inFlight(spec.instances)} at a time`;
  return named(spec)
    ? `Because it has volumes, each old container stops before its new one starts, ${pace}.`
    : `New containers start before old ones stop, ${pace}.`;
}

/** @param {API.LiveApp} spec */
export function scale(spec) {
  ask({
    title: `Scale ${spec.name}`,
    action: 'Scale',
    form: { n: spec.instances },
    command: (f) => `ltc scale ${spec.name} ${f.n}`,
    effect: (f) => said(spec, f.n),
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
      </label>`,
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
  if (spec.held) return `${count(n, 'instance')} will run once the feature ${spec.held} is enabled again.`;
  if (spec.stopped) return `${spec.name} is stopped, so ${count(n, 'instance')} will only run once you start it.`;
  if (d > 0)
    return `${count(d, 'new instance')} will start${spec.memory_mb ? `, each with ${spec.memory_mb} MiB` : ''}.`;
  if (d < 0) {
    const outage = n === 0 ? ', and the app will no longer answer' : '';
    return `${count(-d, 'instance')} will stop after finishing open requests${outage}; volumes are kept.`;
  }
  return 'Nothing changes.';
}

/** @param {API.LiveApp} spec */
export function restart(spec) {
  ask({
    title: `Restart ${spec.name}`,
    action: 'Restart',
    command: `ltc restart ${spec.name}`,
    effect: `${spec.name} gets new containers, and ${meanwhile(spec)}.`,
    details: steps(spec),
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
    effect: `A new container replaces instance ${i.index}${i.cell ? ' on ' + i.cell : ''}; only files outside volumes are lost.`,
    details: 'The old one stops when the new one is healthy.',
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
    effect: (f) =>
      ({
        rolling: `${spec.name} gets the new image, and ${meanwhile(spec)}.`,
        recreate: `${spec.name} is down until it runs the new image; only files outside volumes are lost.`,
        canary:
          'One instance gets the new image, and the others follow when you promote it; only files outside volumes are lost.',
      })[f.strategy],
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
        />`,
    details: "If the new version doesn't start, the old one comes back automatically.",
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
    effect: `${spec.name} no longer answers until you start it again; its settings and volumes are kept.`,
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
    effect: (f) => {
      const kept = named(spec) ? '; its volumes are kept' : '';
      const data = f.volumes ? '; the data in its volumes can be brought back for up to seven days' : kept;
      return `${spec.name} stops, and is deleted permanently with its settings${data}.`;
    },
    body: (f, set) =>
      html`${
          named(spec) &&
          html`<${Checkbox} f=${f} s=${set} name="volumes" label="Also delete its volumes and everything in them" />`
        }
        <label class="field">
          <span>Type <b>${spec.name}</b> to confirm</span>
          <input
            required
            pattern=${spec.name}
            autocapitalize="none"
            autocomplete="off"
            value=${f.name}
            onInput=${(e) => set('name', e.target.value)}
          />
        </label>`,
    details: (f) => named(spec) && !f.volumes && 'An app with the same name gets the volumes back.',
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
    effect: `${spec.name} goes back to revision ${revision}, and ${meanwhile(spec)}.`,
    details: `${steps(spec)} The data in volumes, the number of instances and the routes don't change.`,
    run: async () => {
      await call('POST', `${app(spec.name)}/rollback`, { revision });
      return `${spec.name} is rolling back to revision ${revision}.`;
    },
  });
}

// drain asks whether to drain a cell with a number of instances. hasOthers says that some other cell can take instances.
export function drain(cell, instances, hasOthers) {
  ask({
    title: `Drain ${cell}`,
    action: 'Drain',
    danger: true,
    command: `ltc cell drain ${cell}`,
    effect: hasOthers
      ? `${count(instances, 'instance moves', 'instances move')} to other cells, except those with a volume on this cell.`
      : 'No other cell can take instances, so nothing moves until one can, and new instances have nowhere to run.',
    details: `Each old instance stops after its replacement is healthy. ${cell} gets no new instances until you undrain it.`,
    run: async () => {
      await call('PUT', `/cells/${encodeURIComponent(cell)}/drain`, {});
      return `${cell} is draining.`;
    },
  });
}
export const undrain = (cell) => call('DELETE', `/cells/${encodeURIComponent(cell)}/drain`);
