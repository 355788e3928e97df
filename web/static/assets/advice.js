// Shows the brain's causes and advice, with links and buttons in place of commands.
import { html } from './lib.js';
import { useStore } from './store.js';
import { Copyable } from './ui.js';
import { remedyFor } from './remedies.js';
import { isAdmin } from './session.js';
import { shell, shortDigests } from './format.js';

const QUOTED_COMMAND = /((?:run )?['`](?:ltc|lattice) [^'`]+['`])/;
const ON_A_MACHINE = /^(on its machine|to open them, run there as root): (.*)$/;

export const isCommand = (text) => /^(ltc|lattice) /.test(text) || ON_A_MACHINE.test(text);
const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const sentence = (text) => text && capitalized(text).replace(/\.?$/, '.');
const isAllowed = (remedy) => remedy.allowed?.() ?? true;

// leadsHere reports whether a command would only be a link to the current page.
export const leadsHere = (command, context) => remedyFor(command, context)?.href === location.pathname;

// Traceback shows a program's output. It is scrolled to the end, where the error usually is.
export const Traceback = ({ text }) =>
  html`<div class="traceback" tabindex="0" role="group" aria-label="Output"><pre>${shortDigests(text)}</pre></div>`;

// Cause shows an error, with any lines after the first as output. An app may have written the text, so commands in it
// never become buttons.
export function Cause({ text = '' }) {
  const [first, ...output] = text.trimEnd().split('\n');
  return html`<div class="wrap">${shortDigests(first)}</div>
    ${output.length > 0 && html`<${Traceback} text=${output.join('\n')} />`}`;
}

function Remedy({ remedy, command, done, inline }) {
  if (!isAllowed(remedy))
    return html`<span><b>${remedy.label}</b> (ask an ${remedy.allowed === isAdmin ? 'admin' : 'editor'})</span>`;
  if (remedy.href) return html`<a class=${inline ? '' : 'button'} href=${remedy.href}>${remedy.label}</a>`;
  return html`<button type="button" onClick=${() => remedy.open(command, done)}>${remedy.label}</button>`;
}

// Prose is a sentence of advice, which may quote commands.
function Prose({ text, context, done }) {
  return text.split(QUOTED_COMMAND).map((part, i) => {
    if (i % 2 === 0) return part;

    const [verb, command] = part.split(/['`]/);
    const remedy = remedyFor(command, context);
    if (remedy && !leadsHere(command, context))
      return html`<${Remedy} remedy=${remedy} command=${command} done=${done} inline />`;
    return html`${verb}<code>${command}</code>`;
  });
}

// Advice shows a next step. command is a command line or an instruction, and text says what it does; both are optional.
// context is as for remedyFor. done, if given, is called after a button has changed something.
export function Advice({ command = '', text = '', context, done }) {
  useStore(2000); // it says whether a name is an app or a cell
  const effect = html`<${Prose} text=${sentence(text.replace(/^This /, ''))} context=${context} done=${done} />`;

  const remedy = remedyFor(command, context);
  if (remedy)
    return html`<div class="advice">
      <${Remedy} remedy=${remedy} command=${command} done=${done} />
      <p>${effect} ${remedy.detail && html`Try <code>${remedy.detail}</code>.`}</p>
    </div>`;
  if (!command && !text) return null;
  if (!isCommand(command)) return html`<div class="advice"><p>${sentence(command)} ${effect}</p></div>`;

  const [, where, line = command] = ON_A_MACHINE.exec(command) ?? [];
  return html`<div class="advice typed">
    <p>${effect} ${where && capitalized(where) + ':'}</p>
    <${Copyable} text=${line.replaceAll(', then ', '\n')} label="the command" />
  </div>`;
}

// ErrorText shows an error, which is a string or has a message, and a link or a button for each of its remedies.
// Commands in the text never become buttons, because an app may have written it.
export function ErrorText({ error }) {
  const remedies = (error.remedies ?? []).map((r) => {
    const command = 'ltc ' + r.command.map(shell).join(' ');
    if (r.for_admins && !isAdmin())
      return html`<div class="advice typed">
        <p>Ask an admin to run:</p>
        <${Copyable} text=${command} label="the command" />
      </div>`;
    return html`<${Advice} command=${command} text=${r.effect} />`;
  });
  return html`${error.problem ?? error.message ?? error}${remedies}`;
}
