import { html, useState } from '../lib.js';
import { call } from '../api.js';
import { AsList, Empty, Field, Head, Table, ask, go, wideOnly } from '../ui.js';
import { Log } from '../log.js';
import { Explanation } from '../explanation.js';
import { fullName, mayChange } from '../session.js';
import { bytes, moment, shortDigests, since } from '../format.js';
import { useWatched } from '../watched.js';

/** @returns {`/tasks/${string}`} */
export const taskPath = (name) => `/tasks/${encodeURIComponent(name)}`;

/** @param {API.Task} t */
export function taskState(t) {
  if (t.state === 'COMPLETED')
    return t.cancelled ? ['', 'cancelled'] : t.failed ? ['bad', 'failed'] : ['ok', 'succeeded'];
  return t.state === 'RUNNING'
    ? ['ok', 'running']
    : t.state === 'CLAIMED'
      ? ['warn', 'starting']
      : ['', t.attempts?.length ? 'waiting to retry' : 'waiting'];
}

export function TaskState({ t }) {
  const [kind, word] = taskState(t);
  return html`<span class="tag ${kind}"><span class="dot" aria-hidden="true"></span>${word}</span>`;
}

/** @param {API.Task} t */
const took = (t) =>
  !t.started_at ? '–' : t.ended_at ? seconds(Date.parse(t.ended_at) - Date.parse(t.started_at)) : since(t.started_at);
const seconds = (ms) => (ms < 60000 ? (ms / 1000).toFixed(1) + ' s' : Math.round(ms / 60000) + ' min');

/** @param {API.Task} t */
const cancel = (t) =>
  ask({
    title: `Cancel ${t.name}`,
    action: 'Cancel task',
    danger: true,
    command: `ltc task cancel ${t.name}`,
    effect: "The task stops and isn't retried; its log stays.",
    run: async () => {
      await call('POST', `${taskPath(t.name)}/cancel`);
      return `${t.name} is cancelled.`;
    },
  });
/** @param {API.Task} t */
const remove = (t) =>
  ask({
    title: `Delete ${t.name}`,
    action: 'Delete',
    danger: true,
    command: `ltc task remove ${t.name}`,
    effect: "The task stops if it's running, and its log and result are deleted.",
    run: async () => {
      await call('DELETE', taskPath(t.name));
      go('/tasks');
      return `${t.name} was deleted.`;
    },
  });

const words = (text) => text.trim().split(/\s+/).filter(Boolean);

const submit = () =>
  ask({
    title: 'Run a task',
    action: 'Run',
    form: { name: 'task-' + Date.now().toString(36), image: '', command: '', memory: 0 },
    command: (f) =>
      `ltc run ${f.image || 'IMAGE'} --name ${fullName(f.name.trim()) || 'NAME'}` +
      (f.memory ? ` -m ${f.memory}M` : '') +
      (f.command ? ' -- ' + f.command : ''),
    effect: 'A new container runs once, and its log and result are kept for a day.',
    body: (f, set) =>
      html`<label class="field">
          Image
          <input
            required
            autocapitalize="none"
            spellcheck=${false}
            value=${f.image}
            onInput=${(e) => set('image', e.target.value)}
          />
        </label>
        <label class="field">
          Command <span class="hint">Default: the image's command</span>
          <input
            autocapitalize="none"
            spellcheck=${false}
            value=${f.command}
            onInput=${(e) => set('command', e.target.value)}
          />
        </label>
        <label class="field">
          Memory limit, MiB <span class="hint">0: none</span>
          <input type="number" min="0" value=${f.memory} onInput=${(e) => set('memory', e.target.valueAsNumber || 0)} />
        </label>
        <${Field} f=${f} s=${set} name="name" label="Name" hint="NAME or NAME.PROJECT" required />`,
    run: async (f) => {
      const t = await call('POST', '/tasks', {
        name: fullName(f.name.trim()),
        spec: {
          image: f.image.trim(),
          memory_mb: f.memory,
          ...(words(f.command).length ? { command: words(f.command) } : {}),
        },
      });
      go('/tasks/' + t.name);
      return `${t.name} was submitted.`;
    },
  });

export function Tasks() {
  const [list, state] = useWatched('/tasks'),
    [text, setText] = useState('');
  const shown = (list ?? []).filter(
    (t) => !text || (t.name + ' ' + t.spec.image + ' ' + taskState(t)[1]).toLowerCase().includes(text.toLowerCase()),
  );
  return html`<${Head} title="Tasks" sub="Containers that run once.">
      ${mayChange() && html`<button class="primary" onClick=${submit}>Run a task</button>`}
    <//>
    <${AsList}
      list=${list}
      state=${state}
      empty=${html`<${Empty} icon="ListChecks" title="No tasks">
        <p>Use a task for a migration, an import or a report.</p>
        ${mayChange() && html`<button onClick=${submit}>Run a task</button>`}
      <//>`}
    >
      <input
        class="search"
        type="search"
        style="margin-bottom: 14px"
        aria-label="Search tasks"
        placeholder="Name, image or state"
        value=${text}
        onInput=${(e) => setText(e.target.value)}
      />
      <${Table}
        label="Tasks"
        columns=${['Task', 'State', wideOnly('Image'), wideOnly('Cell'), wideOnly('Took'), 'Created']}
      >
        ${shown.slice(0, 500).map(
          (t) =>
            html`<tr key=${t.name}>
              <td><a class="appname" href=${'/tasks/' + t.name}>${t.name}</a></td>
              <td><${TaskState} t=${t} /></td>
              <td class="hide-s"><code title=${t.spec.image}>${shortDigests(t.spec.image ?? '')}</code></td>
              <td class="hide-s">${t.attempts?.at(-1)?.cell ?? '–'}</td>
              <td class="hide-s nowrap">${took(t)}</td>
              <td class="muted nowrap">${since(t.created_at)} ago</td>
            </tr>`,
        )}
      <//>
    <//>`;
}

export function Task({ name }) {
  const [t, state] = useWatched(taskPath(name));
  if (!t)
    return html`<${Head} title=${name} crumb=${html`<a href="/tasks">Tasks</a>`} />
      <p class="muted">${state === 'connecting' ? 'Loading…' : state}</p>`;
  const rows = [
    ['Runs as', t.as],
    ['Image', html`<code title=${t.spec.image}>${shortDigests(t.spec.image ?? '')}</code>`],
    ['Command', t.spec.command && html`<code>${t.spec.command.join(' ')}</code>`],
    ['Exit code', t.exit_code],
    ['Result', t.result && html`<pre class="cmd">${t.result}</pre>`],
    ['Memory', t.spec.memory_mb ? bytes(t.spec.memory_mb * 1048576) : 'no limit'],
    ['Schedule', t.schedule],
    ['Created', moment(t.created_at)],
    ['Took', took(t)],
  ];
  return html`<${Head}
      title=${name}
      crumb=${html`<a href="/tasks">Tasks</a>`}
      sub=${html`<span class="row"><${TaskState} t=${t} />${t.reason && html`<span>${shortDigests(t.reason)}</span>`}</span>`}
    >
      ${
        mayChange() &&
        html`${t.state !== 'COMPLETED' && html`<button onClick=${() => cancel(t)}>Cancel the task</button>`}<button
            class="danger"
            onClick=${() => remove(t)}
          >
            Delete
          </button>`
      }
    <//>
    ${(t.failed || t.reason) && html`<${Explanation} path=${taskPath(name)} state=${t.state + t.reason} />`}
    <dl class="card kv">
      ${rows
        .filter(([, v]) => v !== undefined && v !== '' && v !== false)
        .map(
          ([k, v]) =>
            html`<dt>${k}</dt>
              <dd>${v}</dd>`,
        )}
    </dl>
    ${
      t.attempts?.length > 0 &&
      html`<h2 class="section">Attempts</h2>
        <${Table} label="Attempts" columns=${['Cell', 'Began', 'Ended', 'Outcome']}>
          ${t.attempts.map(
            (a) =>
              html`<tr key=${a.id}>
                <td>${a.cell}</td>
                <td>${a.started_at ? moment(a.started_at) : '–'}</td>
                <td>${a.ended_at ? moment(a.ended_at) : '–'}</td>
                <td class=${a.failed ? 'bad' : ''}>${a.reason ?? (a.ended_at ? 'succeeded' : 'running')}</td>
              </tr>`,
          )}
        <//>`
    }
    <h2 class="section">Log</h2>
    <${Log} path=${'/apps/' + encodeURIComponent(name) + '/logs'} name=${name} />`;
}
