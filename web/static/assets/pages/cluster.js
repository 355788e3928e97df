import { html, useMemo } from '../lib.js';
import { store, useStore, sortedApps, sortedCells, stateOf, upCount } from '../store.js';
import { session } from '../session.js';
import { Empty, Head, Tabs } from '../ui.js';
import { Gauges } from '../gauges.js';
import { OpenAlerts } from './alerts.js';
import { CellMap } from '../map.js';
import { bytes, colour, count, percent } from '../format.js';
import { AddMachineButton } from './add-machine.js';

const BOXES = 60; // with more cells, the page shows a map
const DOTS = 64; // instances shown in one box

export function Cluster() {
  const s = useStore(store.cells.size > BOXES ? 500 : 0),
    cells = sortedCells(),
    apps = sortedApps();
  const many = cells.length > BOXES;
  const sums = useMemo(() => total(s), [s.version]);
  const mapped = useMemo(() => cells, [cells.length, many && Math.floor(s.version / 50)]);
  return html`<${Head} title="Cluster" sub=${`Apps are available at NAME.${domain()}`}><${AddMachineButton} /><//>
    <${ClusterTabs} current="cluster" />
    <${OpenAlerts} />
    <div class="sums">
      <${Sum} n=${sums.running} of="running" />
      <${Sum} n=${sums.starting} of="starting" />
      <${Sum} n=${sums.crashed} of="crashed" bad />
      ${sums.waiting > 0 && html`<${Sum} n=${sums.waiting} of="waiting" bad />`}
      <${Sum} n=${apps.length} of=${apps.length === 1 ? 'app' : 'apps'} />
      <${Sum} n=${cells.length} of=${cells.length === 1 ? 'cell' : 'cells'} />
      <${Sum} n=${bytes(sums.memory)} of="memory used by apps" />
      <${Sum} n=${percent(sums.cpu)} of="of a core" />
    </div>
    ${
      !s.complete
        ? html`<p class="muted">Loading…</p>`
        : !cells.length
          ? html`<${Empty} title="No cells yet">
              <p>
                Apps run on cells. To add a machine, run this on it:
                <code>lattice cell --join BRAIN --token-file FILE</code>
              </p>
            <//>`
          : many
            ? html`<${CellMap} cells=${mapped} />`
            : html`<${Zones} cells=${cells} />`
    }
    ${
      s.waiting.size > 0 &&
      html`<h2 class="section">Waiting for a cell</h2>
        <div class="card pad">
          <div class="row">${[...s.waiting].slice(0, 200).map((id) => html`<${Inst} i=${s.instances.get(id)} />`)}</div>
        </div>`
    }
    <div class="legend section">
      ${
        many
          ? null
          : apps
              .slice(0, 24)
              .map(
                (a) =>
                  html`<a href=${'/apps/' + a.spec.name}>
                    <span class="chip" style=${{ '--c': colour(a.spec.name) }}></span>${a.spec.name}
                  </a>`,
              )
      }
      <span><i class="inst" style="--c: var(--muted)"></i>running</span>
      <span><i class="inst claimed" style="--c: var(--muted)"></i>starting or not ready</span>
      <span><i class="inst crashed"></i>crashed</span>
      <span><i class="inst leaving" style="--c: var(--muted)"></i>sleeping, stopping, stopped or paused</span>
      ${!many && html`<span><i class="mark"></i>reserved for apps</span>`}
    </div>`;
}

const tabs = [
  ['cluster', 'Map'],
  ['cells', 'Cells and brains'],
];
export const ClusterTabs = ({ current }) => html`<${Tabs} base="" tabs=${tabs} current=${current} />`;

const domain = () => session.info?.domain ?? '';

function total(s) {
  const t = { running: 0, starting: 0, crashed: 0, waiting: s.waiting.size, memory: 0, cpu: 0 };
  for (const a of s.apps.values()) {
    t.running += upCount(a);
    t.starting += a.n.claimed;
    t.crashed += a.n.crashed;
  }
  for (const u of s.usage.values()) {
    t.memory += u[0];
    t.cpu += u[1];
  }
  return t;
}

const Sum = ({ n, of, bad }) =>
  html`<div class="sum"><b class=${bad && n ? 'bad' : ''}>${n}</b><span>${of}</span></div>`;

function Zones({ cells }) {
  const zones = Map.groupBy(cells, (c) => c.spec.zone);
  return [...zones].sort().map(
    ([zone, list]) =>
      html`<section class="zone" aria-label=${'Zone ' + zone}>
        ${
          zones.size > 1 || zone !== 'default'
            ? html`<div class="section">
                <h2>${zone}</h2>
                <span class="muted">${count(list.length, 'cell')}</span>
              </div>`
            : null
        }
        <div class="cells">${list.map((c) => html`<${CellBox} key=${c.spec.id} c=${c} />`)}</div>
      </section>`,
  );
}

/** @param {{ spec: API.CellStatus }} props */
export function CellState({ spec }) {
  if (spec.state === 'DEAD') return html`<span class="tag bad">dead</span>`;
  if (spec.slow_until) return html`<span class="tag warn">slow</span>`;
  if (spec.state === 'SUSPECT') return html`<span class="tag warn">not responding</span>`;
  if (spec.disconnected_since) return html`<span class="tag bad">disconnected</span>`;
  if (spec.disk_fault) return html`<span class="tag bad">disk ${spec.disk_fault.kind}</span>`;
  if (spec.draining) return html`<span class="tag warn">draining</span>`;
  return html`<span class="tag ok">alive</span>`;
}

function CellBox({ c }) {
  const { spec } = c,
    ids = [...c.ids].sort();
  const list = ids
    .map((id) => store.instances.get(id))
    .sort((a, b) => (a.app < b.app ? -1 : a.app > b.app ? 1 : a.index - b.index));
  return html`<article class="card cellbox ${spec.state === 'DEAD' ? 'dead' : ''}">
    <header>
      <a href=${'/cells/' + encodeURIComponent(spec.id)}>${spec.id}</a>
      <span style="flex:1"></span>
      <${CellState} spec=${spec} />
    </header>
    <div class="dots">
      ${list.slice(0, DOTS).map((i) => html`<${Inst} key=${i.id} i=${i} />`)}
      ${list.length > DOTS && html`<span class="muted small">and ${list.length - DOTS} more</span>`}
      ${!list.length && html`<span class="muted small">no instances</span>`}
    </div>
    <${Gauges} cells=${[c]} />
  </article>`;
}

function Inst({ i }) {
  const state = stateOf(i),
    text = `${i.app}/${i.index}: ${state}${i.reason ? ', ' + i.reason : ''}`;
  return html`<a
    class="inst ${state === 'unready' ? 'claimed' : state}"
    style=${{ '--c': colour(i.app) }}
    href=${'/apps/' + i.app}
    title=${text}
    aria-label=${text}
  ></a>`;
}
