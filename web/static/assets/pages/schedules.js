import { html } from '../lib.js';
import { call, inProject } from '../api.js';
import { shortName } from '../store.js';
import { AsList, Choice, Empty, Failure, Head, Section, Table, ask, go } from '../ui.js';
import { fullName, mayChange } from '../session.js';
import { moment, shell, shortDigests } from '../format.js';
import { usePolled, useWatched } from '../watched.js';

const ifRunning = {
  allow: 'If the previous task is still running, both run at once.',
  forbid: 'If the previous task is still running, no other one starts.',
};

const runNow = (s) =>
  ask({
    title: `Run ${s.name} now?`,
    action: 'Run now',
    command: `ltc schedule run ${s.name}`,
    effect:
      s.concurrency === 'replace'
        ? 'The task runs once with real data, as it does on schedule, and cancels the previous one if that is still running.'
        : 'The task runs once with real data, as it does on schedule.',
    details: `The time of the next run stays. ${ifRunning[s.concurrency || 'allow'] ?? ''}`,
    run: async () => {
      const task = await call('POST', `/schedules/${encodeURIComponent(s.name)}/run`);
      go('/tasks/' + task.name);
    },
  });

const remove = (s, done) =>
  ask({
    title: `Remove schedule ${s.name}`,
    action: 'Remove',
    danger: true,
    command: `ltc schedule remove ${s.name}`,
    effect: 'It starts no more tasks; those that it has started are kept.',
    run: async () => {
      await call('DELETE', `/schedules/${encodeURIComponent(s.name)}`);
      done?.();
      return `${s.name} was removed.`;
    },
  });

const words = (text) => text.trim().split(/\s+/).filter(Boolean);

const add = () =>
  ask({
    title: 'Schedule a task',
    action: 'Schedule',
    form: {
      name: '',
      cron: '0 3 * * *',
      zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
      image: '',
      command: '',
      concurrency: 'allow',
    },
    command: (f) =>
      `ltc schedule add ${fullName(f.name.trim()) || 'NAME'} ${shell(f.cron)} ${f.image || 'IMAGE'} --time-zone ${f.zone}` +
      (f.concurrency === 'allow' ? '' : ' --concurrency ' + f.concurrency) +
      (f.command ? ' -- ' + f.command : ''),
    effect: 'At each of these times, a new container runs the command once.',
    body: (f, set) =>
      html`<label class="field">
          Name
          <input required autocapitalize="none" value=${f.name} onInput=${(e) => set('name', e.target.value)} />
        </label>
        <label class="field">
          When <span class="hint">Minute hour day month weekday, or @daily, @every 2h</span>
          <input required class="mono" value=${f.cron} onInput=${(e) => set('cron', e.target.value)} />
        </label>
        <label class="field">Time zone<input value=${f.zone} onInput=${(e) => set('zone', e.target.value)} /></label>
        <label class="field">
          Image
          <input required autocapitalize="none" value=${f.image} onInput=${(e) => set('image', e.target.value)} />
        </label>
        <label class="field">
          Command <span class="hint">Default: the image's command</span>
          <input autocapitalize="none" value=${f.command} onInput=${(e) => set('command', e.target.value)} />
        </label>
        <${Choice}
          f=${f}
          s=${set}
          name="concurrency"
          label="If the previous task is still running"
          options=${[
            ['allow', 'start another'],
            ['forbid', 'skip this run'],
            ['replace', 'cancel it and start a new one'],
          ]}
        />`,
    run: async (f) => {
      await call('POST', '/schedules', {
        name: fullName(f.name.trim()),
        cron: f.cron,
        zone: f.zone,
        concurrency: f.concurrency,
        task: { spec: { image: f.image.trim(), ...(words(f.command).length ? { command: words(f.command) } : {}) } },
      });
      return `${f.name} is scheduled.`;
    },
  });

export function Schedules() {
  const [list, state] = useWatched('/schedules');
  return html`<${Head} title="Schedules" sub="Tasks that start at set times.">
      ${mayChange() && html`<button class="primary" onClick=${add}>Schedule a task</button>`}
    <//>
    <${AsList}
      list=${list}
      state=${state}
      empty=${html`<${Empty} icon="CalendarClock" title="No schedules">
        <p>A schedule starts a task at set times, for example every night at three.</p>
        ${mayChange() && html`<button onClick=${add}>Schedule a task</button>`}
      <//>`}
    >
      <${ScheduleTable} list=${list} />
    <//>`;
}

// ProjectSchedules is a section with a project's schedules, if it has any.
export function ProjectSchedules({ project }) {
  const [{ value: list, error }, load] = usePolled(inProject('/schedules', project));
  if (!list?.length) return html`<${Failure} error=${error} />`;
  return html`<${Section} title="Schedules" sub="The project's cron jobs.">
    <${ScheduleTable} list=${list} nameOf=${shortName} done=${load} />
  <//>`;
}

function ScheduleTable({ list = [], nameOf = (name) => name, done }) {
  const columns = ['Schedule', 'When', 'Runs', mayChange() && html`<span class="sr">Actions</span>`];
  return html`<${Table} label="Schedules" stacked columns=${columns}>
    ${list.map((s) => html`<${Row} key=${s.name} s=${s} name=${nameOf(s.name)} done=${done} />`)}
  <//>`;
}

/** @param {{ s: API.Schedule, name: string, done?: () => void }} props */
function Row({ s, name, done }) {
  // Only its Compose file can remove a job.
  const removeButton =
    !s.job &&
    html`<button class="quiet danger" aria-label=${'Remove ' + s.name} onClick=${() => remove(s, done)}>
      Remove
    </button>`;
  return html`<tr>
    <td class="wrap">
      ${s.job ? html`<a class="appname" href=${'/apps/' + s.job}>${name}</a>` : html`<b>${name}</b>`}
      ${!s.job && html`<div class="reason">${s.task.as ? 'as ' + s.task.as : shortDigests(s.task.spec.image)}</div>`}
      ${s.newer_image && html`<div class="reason">The tag has moved. Create the schedule again to run the newer image.</div>`}
    </td>
    <td>
      <code class="nowrap">${s.cron}</code> <span class="muted small">${s.zone || 'UTC'}</span>
      <div class="reason hide-s">Next: ${s.next_at ? moment(s.next_at) : 'never'}</div>
    </td>
    <td>
      <span class="row">
        ${(s.history ?? []).slice(-8).map((h) => html`<${Run} h=${h} />`)}
        ${!s.history?.length && html`<span class="muted">none</span>`}
      </span>
    </td>
    ${
      mayChange() &&
      html`<td class="right">
        <button class="quiet nowrap" aria-label=${`Run now: ${s.name}`} onClick=${() => runNow(s)}>Run now</button>
        ${removeButton}
      </td>`
    }
  </tr>`;
}

function Run({ h }) {
  const kind = h.failed ? 'bad' : h.state === 'COMPLETED' ? 'ok' : h.task ? 'warn' : 'muted',
    word = h.failed ? 'failed' : h.state === 'COMPLETED' ? 'succeeded' : h.task ? 'running' : 'skipped',
    text = `${moment(h.at)}: ${word}${h.note ? ', ' + h.note : ''}`;
  return h.task
    ? html`<a href=${'/tasks/' + h.task} title=${text} aria-label=${text} class=${kind}><span class="dot"></span></a>`
    : html`<span title=${text} class=${kind}><span class="dot" role="img" aria-label=${text}></span></span>`;
}
