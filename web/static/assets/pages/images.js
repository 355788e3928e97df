import { html, useEffect, useState } from '../lib.js';
import { call, get } from '../api.js';
import { poll } from '../poll.js';
import { Checkbox, Empty, Failure, Head, Table, ask, wideOnly } from '../ui.js';
import { isAdmin } from '../session.js';
import { bytes, count, isSet, shortDigests, since } from '../format.js';

// pruning sends the request that the dialog's form describes.
const pruning = (f, dry) => call('POST', '/images/prune', { unused: `${f.days * 24}h`, own: f.own, dry_run: dry });
const freed = (verb, p) => `${verb} ${count(p.images.length, 'image')}, up to ${bytes(p.bytes)}.`;

// Preview shows what would be deleted.
function Preview({ f }) {
  const [text, set] = useState('');
  useEffect(() => {
    let old = false;
    pruning(f, true).then(
      (p) => old || set(freed('This would delete', p)),
      (e) => old || set(e.message),
    );
    return () => {
      old = true;
    };
  }, [f.days, f.own]);
  return html`<p role="status">${text || 'Checking what would be deleted…'}</p>`;
}

const prune = (done) =>
  ask({
    title: 'Prune images',
    action: 'Delete',
    danger: true,
    form: { days: 30, own: false },
    command: (f) => `ltc image prune --unused ${f.days * 24}h${f.own ? ' --pushed' : ''}`,
    effect: 'Unused images are deleted from all machines; those that apps run or can roll back to are kept.',
    body: (f, set) =>
      html`<label class="field">
          Not used for (days)
          <input
            type="number"
            min="0"
            max="3650"
            required
            value=${f.days}
            onInput=${(e) => set('days', e.target.valueAsNumber || 0)}
          />
        </label>
        <${Checkbox} f=${f} s=${set} name="own" label="Include tagged images that were pushed here" />
        <${Preview} f=${f} />`,
    run: async (f) => {
      const p = await pruning(f, false);
      done();
      return freed('Deleted', p);
    },
  });

// useImages polls every few seconds, and at once when load is called.
function useImages() {
  const [all, set] = useState({});
  const load = () =>
    Promise.all([get('/images'), get('/registries'), get('/images/allowed'), get('/features')]).then(
      ([images, registries, allowed, features]) => set({ images, registries, patterns: allowed.patterns, features }),
      (e) => set((old) => ({ ...old, error: e.message })),
    );
  useEffect(() => poll(load, 5000), []);
  return [all, load];
}

export function Images() {
  const [{ images, registries, patterns, features, error }, load] = useImages();
  return html`<${Head}
      title="Images"
      sub="Images in the brain's registry: those you pushed or built, and those cached from other registries."
    >
      ${isAdmin() && images?.length > 0 && html`<button onClick=${() => prune(load)}>Prune</button>`}
    <//>
    <${Failure} error=${error} />
    ${
      !images
        ? !error && html`<p class="muted">Loading…</p>`
        : html`<${Stored} images=${images} /><${Registries} list=${registries} />
            <h2 class="section">Allowed images</h2>
            ${
              patterns.length
                ? html`<p>Only images like ${patterns.map((p, i) => html`${i > 0 && ', '}<code>${p}</code>`)}.</p>`
                : html`<p class="muted">
                    All images are allowed. To allow only some: <code>ltc registry allow PATTERN</code>
                  </p>`
            }
            <${Features} list=${features} done=${load} />`
    }`;
}

// toggle asks before it enables or disables a feature.
const toggle = (f, done) =>
  ask({
    title: `${f.enabled ? 'Disable' : 'Enable'} ${f.name}`,
    action: f.enabled ? 'Disable' : 'Enable',
    danger: f.enabled,
    form: {},
    command: () => `ltc feature ${f.enabled ? 'disable' : 'enable'} ${f.name}`,
    effect: f.enabled
      ? 'Apps with images from other registries stop, and new ones are refused.'
      : 'Apps that were stopped because of their image run again.',
    details: f.enabled && 'Bundled, pushed and built images keep running.',
    run: async () => {
      await call('PUT', `/features/${encodeURIComponent(f.name)}`, { enabled: !f.enabled });
      done();
      return `${f.name} is ${f.enabled ? 'disabled' : 'enabled'}.`;
    },
  });

function Features({ list, done }) {
  return html`<h2 class="section">Features</h2>
    <${Table}
      label="Features"
      columns=${['Feature', 'State', wideOnly('Changed'), html`<span class="sr">Actions</span>`]}
    >
      ${list.map(
        (f) =>
          html`<tr key=${f.name}>
            <td>
              <b>${f.name}</b>
              <div class="reason">When enabled, ${f.about}.</div>
            </td>
            <td>${f.enabled ? 'enabled' : html`<b>disabled</b>`}</td>
            <td class="hide-s muted">
              ${isSet(f.changed_at) ? `${since(f.changed_at)} ago by ${f.changed_by || 'lattice'}` : 'never'}
            </td>
            <td class="right">
              ${
                isAdmin() && html`<button onClick=${() => toggle(f, done)}>${f.enabled ? 'Disable' : 'Enable'}</button>`
              }
            </td>
          </tr>`,
      )}
    <//>`;
}

function Stored({ images }) {
  const [text, setText] = useState('');
  if (!images.length)
    return html`<${Empty} icon="Layers" title="No images yet">
      <p>
        Images from other registries are stored here when an app uses them. To add one from a file:
        <code>ltc image push FILE NAME</code>
      </p>
    <//>`;
  const shown = images.filter((i) =>
    [i.name, ...(i.tags ?? []), i.digest, ...(i.used_by ?? [])].join(' ').toLowerCase().includes(text.toLowerCase()),
  );
  return html`<input
      class="search"
      type="search"
      style="margin-bottom: 14px"
      aria-label="Search images"
      placeholder="Name, tag, digest or app"
      value=${text}
      onInput=${(e) => setText(e.target.value)}
    />
    ${
      !shown.length
        ? html`<p class="muted">None of ${count(images.length, 'image')} matches.</p>`
        : html`<${Table}
              label="Images"
              stacked
              columns=${['Image', wideOnly('From'), wideOnly('On cells'), 'Size', wideOnly('Last used'), 'Used by']}
            >
              ${shown.slice(0, 500).map((i) => html`<${Row} key=${i.name + i.digest} i=${i} />`)}
            <//>
            ${shown.length > 500 && html`<p class="muted">The first 500 of ${shown.length}: search for others.</p>`}`
    }`;
}

// origin shows where an image came from.
/** @param {API.StoredImage} i */
function origin(i) {
  if (i.built)
    return html`<span title=${`by ${i.built.by}, task ${i.built.task}`}
        >built from ${shortDigests(i.built.from ?? '')}</span
      >
      <div class="reason">${since(i.built.at)} ago by ${i.built.by}</div>`;
  return i.cached ? 'another registry' : 'pushed here';
}

/** @param {{ i: API.StoredImage }} props */
function Row({ i }) {
  return html`<tr>
    <td>
      <b>${shortDigests(i.name)}</b> ${i.tags?.map((t) => html`<span class="tag">${shortDigests(t)}</span> `)}
      <div class="reason"><code title=${i.digest}>${i.digest.slice(7, 19)}</code></div>
    </td>
    <td class="hide-s">${origin(i)}</td>
    <td class="hide-s">
      ${
        i.cells?.length
          ? i.cells.slice(0, 3).join(', ') + (i.cells.length > 3 ? ` and ${i.cells.length - 3} more` : '')
          : html`<span class="muted">none</span>`
      }
    </td>
    <td class="nowrap">${bytes(i.bytes)}${i.partial && html`<div class="reason">partly downloaded</div>`}</td>
    <td class="hide-s muted nowrap">${isSet(i.used_at) ? since(i.used_at) + ' ago' : '–'}</td>
    <td data-label="Used by">
      ${
        i.used_by?.length
          ? i.used_by.map((a, n) => html`${n > 0 && ', '}<a href=${'/apps/' + encodeURIComponent(a)}>${a}</a>`)
          : html`<span class="muted">${i.tagged_in ? `Compose project ${i.tagged_in.join(', ')}` : 'no app'}</span>`
      }
    </td>
  </tr>`;
}

/** @param {API.Registry} r */
const way = (r) => (r.plain_http ? 'without TLS' : r.insecure ? 'TLS, not verified' : r.ca ? 'TLS, private CA' : 'TLS');

function Registries({ list }) {
  return html`<h2 class="section">Other registries</h2>
    ${
      !list.length
        ? html`<p class="muted">
            None configured. Public images work without it. To add a login: <code>ltc registry add HOST</code>
          </p>`
        : html`<${Table} label="Other registries" columns=${['Registry', 'User', 'Connection', wideOnly('Mirror')]}>
            ${list.map(
              (r) =>
                html`<tr key=${r.host}>
                  <td><b>${r.host}</b></td>
                  <td>${r.username || html`<span class="muted">none</span>`}</td>
                  <td>${way(r)}</td>
                  <td class="hide-s">${r.mirror || '–'}</td>
                </tr>`,
            )}
          <//>`
    }`;
}
