// When the apps of a project sleep, unless they have their own settings.
import { html } from '../lib.js';
import { call, projectPath } from '../api.js';
import { usePolled } from '../watched.js';
import { Choice, Facts, Failure, Field, Section, ask } from '../ui.js';
import { mayChange } from '../session.js';
import { shell } from '../format.js';

const modes = {
  '': 'Default',
  freeze: 'Freeze: apps wake fastest',
  stop: 'Stop: frees memory on cells without swap',
  never: 'Never: apps stay awake',
};

export function ProjectSleep({ project }) {
  const [{ value: settings, error }, reload] = usePolled(projectPath(project));
  if (!settings) return html`<${Failure} error=${error} />`;

  const after = settings.sleep_after?.replace('m0s', 'm').replace('h0m', 'h') ?? '';
  const mode = settings.sleep_mode ?? '';
  const change = () => changeSleep(project, { after, mode }, reload);
  return html`<${Section}
    title="Sleep"
    sub="Idle apps can sleep to save memory, and the next request wakes them. An app's own settings take precedence."
    actions=${mayChange() && html`<button onClick=${change}>Change sleep</button>`}
  >
    <${Facts}
      rows=${[
        ['Sleep after', after ? `${after} without use` : 'Never'],
        ['Mode', modes[mode]],
      ]}
    />
  <//>`;
}

function changeSleep(project, current, done) {
  const afterOf = (f) => f.after.trim() || '0';
  ask({
    title: `Sleep in ${project}`,
    action: 'Save',
    form: current,
    command: (f) => `ltc update --project ${project} --sleep-after ${shell(afterOf(f))} --sleep-mode ${shell(f.mode)}`,
    effect: "Idle apps sleep until the next request, and their timers don't run meanwhile.",
    body: (f, set) =>
      html`<${Field}
          f=${f}
          s=${set}
          name="after"
          label="Sleep after"
          hint="Idle time, such as 10m or 2h"
          placeholder="never"
        />
        <${Choice} f=${f} s=${set} name="mode" label="Mode" options=${Object.entries(modes)} />`,
    run: async (f) => {
      await call('PATCH', `/projects/${project}/sleep`, {
        after: f.after === current.after ? undefined : afterOf(f),
        mode: f.mode === current.mode ? undefined : f.mode,
      });
      done();
      return 'The sleep settings were saved.';
    },
  });
}
