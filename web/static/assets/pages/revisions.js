import { html, useEffect, useState } from '../lib.js';
import { app, get } from '../api.js';
import { mayChange } from '../session.js';
import { moment } from '../format.js';
import { Changes, Commit } from '../ui.js';
import { rollback } from '../actions.js';

/** @param {{ spec: API.LiveApp }} props */
export function Revisions({ spec }) {
  const [list, set] = useState(null),
    [error, setError] = useState('');
  useEffect(() => {
    get(`${app(spec.name)}/revisions`).then(set, (e) => setError(e.message));
  }, [spec.name, spec.revision, spec.rollout?.state]);
  if (error) return html`<div class="note bad" role="alert">${error}</div>`;
  if (!list) return html`<p class="muted">Loading…</p>`;
  return html`<div class="card">
    ${list.map((r, i) => {
      const n = r.app.revision,
        before = list[i + 1];
      return html`<article class="rev" key=${n}>
        <div class="row">
          <h3>Revision ${n}</h3>
          ${n === spec.revision && html`<span class="tag ok">current</span>`}
          ${r.commit && html`<${Commit} hash=${r.commit} />`}
          <span class="muted">${r.cause}, ${moment(r.at)}</span>
          <span style="flex: 1"></span>
          ${
            mayChange() &&
            n !== spec.revision &&
            html`<button onClick=${() => rollback(spec, n)}>Roll back to ${n}</button>`
          }
        </div>
        ${
          r.changes.length
            ? html`<${Changes} changes=${r.changes} />`
            : html`<span class="muted small">
                ${
                  before
                    ? r.cause === 'restart'
                      ? 'New containers, same settings.'
                      : 'Same settings.'
                    : html`<code>${r.app.image}</code>`
                }
              </span>`
        }
      </article>`;
    })}
  </div>`;
}
