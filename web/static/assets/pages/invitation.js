import { html, useState, useEffect } from '../lib.js';
import { call } from '../api.js';
import { Logo, ShownOnce, Toasts } from '../ui.js';

// Invitation is the page of an invitation's link. Opening it doesn't use the invitation up. done gets the new user's session.
export function Invitation({ code, done }) {
  const [password, setPassword] = useState(''),
    [again, setAgain] = useState(''),
    [user, setUser] = useState(null),
    [error, setError] = useState(''),
    [busy, setBusy] = useState(false);
  useEffect(() => {
    document.title = 'Invitation · Lattice';
  }, []);
  const attempt = async (step) => {
    setBusy(true);
    setError('');
    await step().catch((err) => setError(err.message[0].toUpperCase() + err.message.slice(1) + '.'));
    setBusy(false);
  };
  const accept = (e) => {
    e.preventDefault();
    attempt(async () => {
      if (password !== again) throw new Error("the two passwords aren't the same");
      setUser(await call('POST', '/invitations/accept', { code, password }));
    });
  };
  const enter = () => attempt(async () => done(await call('POST', '/session', { token: user.token })));
  const field = (label, value, set) =>
    html`<label class="field">
      ${label}
      <input
        type="password"
        required
        minlength="10"
        autocomplete="new-password"
        value=${value}
        onInput=${(e) => set(e.target.value)}
      />
    </label>`;

  return html`<main class="login card">
      <span class="brand"><${Logo} />Lattice</span>
      <h1>${user ? `Welcome, ${user.name}` : "You're invited"}</h1>
      ${error && html`<div class="note bad" role="alert">${error}</div>`}
      ${
        user
          ? html`<p>From now on, log in here as <b>${user.name}</b> with your password.</p>
              <${ShownOnce} secret=${user.token} done=${enter}>
                For the command line, run <code>ltc login ${location.origin}</code> and paste this token. It won't be
                shown again, but you can get a new one on your account's page.
              <//>`
          : html`<form class="stack" onSubmit=${accept}>
              ${field('Choose a password', password, setPassword)} ${field('Type it again', again, setAgain)}
              <button class="primary" disabled=${busy}>${busy ? 'Please wait…' : 'Accept the invitation'}</button>
            </form>`
      }
    </main>
    <${Toasts} />`;
}
