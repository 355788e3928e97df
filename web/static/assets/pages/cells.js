import { html } from '../lib.js';
import { store, useStore, sortedCells, stateOf } from '../store.js';
import { Empty, Head, Rows, Table, showError, toast } from '../ui.js';
import { Brains } from '../brains.js';
import { CellState, ClusterTabs } from './cluster.js';
import { Gauge } from '../gauges.js';
import { EventList } from './events.js';
import { VolumesOf } from './volumes.js';
import { CellCharts } from '../history.js';
import { drain, undrain } from '../actions.js';
import { isAdmin } from '../session.js';
import { bytes, colour, percent } from '../format.js';
import { CellExplanation } from '../explanation.js';
import { AddMachineButton } from './add-machine.js';

export function Cells() {
  const s = useStore(300),
    cells = sortedCells();
  return html`<${Head} title="Cluster" sub="The machines that run apps, and those that make the decisions.">
      <${AddMachineButton} />
    <//>
    <${ClusterTabs} current="cells" />
    ${
      !s.complete
        ? html`<p class="muted">Loading…</p>`
        : !cells.length
          ? html`<${Empty} title="No cells yet"
              ><p>Apps need a machine to run on.</p>
              <${AddMachineButton}
            /><//>`
          : html`<div class="card" role="table" aria-label="Cells">
              <div role="rowgroup">
                <div class="vhead g-cells" role="row">
                  <span role="columnheader">Cell</span>
                  <span role="columnheader">State</span>
                  <span class="mid" role="columnheader">Zone and platform</span>
                  <span class="mid" role="columnheader">Memory</span>
                  <span class="wide" role="columnheader">Disk</span>
                  <span class="mid right" role="columnheader">Instances</span>
                </div>
              </div>
              <${Rows}
                rows=${cells}
                height=${52}
                class="g-cells"
                row=${(c, o) => html`<${Row} key=${c.spec.id} c=${c} o=${o} />`}
              />
            </div>`
    } <${Brains} />`;
}

function Row({ c, o }) {
  const { spec } = c;
  return html`<div role="row" ...${o}>
    <span role="cell">
      <a class="appname" href=${'/cells/' + encodeURIComponent(spec.id)}>${spec.id}</a>
    </span>
    <span role="cell"><${CellState} spec=${spec} /></span>
    <span role="cell" class="mid muted">${spec.zone}<br /><span class="small">${spec.platform}</span></span>
    <span role="cell" class="mid"><${Gauge} bare resource="Memory" cells=${[c]} /></span>
    <span role="cell" class="wide"><${Gauge} bare resource="Disk" cells=${[c]} /></span>
    <span role="cell" class="mid right">${spec.running}${spec.claimed ? ` + ${spec.claimed}` : ''}</span>
  </div>`;
}

export function Cell({ id }) {
  const s = useStore(200),
    c = s.cells.get(id);
  if (!c?.spec)
    return s.complete
      ? html`<${Head} title=${id} crumb=${html`<a href="/cells">Cells</a>`} />
          <${CellExplanation} id=${id} />
          <${Empty} title="Cell not found"><a href="/cells">All cells</a><//>`
      : html`<p class="muted">Loading…</p>`;
  const { spec } = c,
    list = [...c.ids]
      .map((x) => s.instances.get(x))
      .sort((a, b) => (a.app < b.app ? -1 : a.app > b.app ? 1 : a.index - b.index));
  const labels = Object.entries(spec.labels ?? {});
  const hasOthers = sortedCells().some((other) => other !== c && other.spec.state === 'ALIVE' && !other.spec.draining);
  return html`<${Head}
      title=${id}
      crumb=${html`<a href="/cells">Cells</a>`}
      sub=${html`<span class="row">
        <${CellState} spec=${spec} />
        <span
          >zone ${spec.zone}, ${spec.address}, lattice
          ${spec.version}${spec.protocol ? ` (protocol ${spec.protocol})` : ''}</span
        >
        ${spec.platform && html`<span class="tag" title="Only images for this platform run here">${spec.platform}</span>`}
        ${spec.router && html`<span class="tag" title="This cell also routes requests">router</span>`}
        ${spec.floating_addresses?.map((a) => html`<span class="tag" title="A floating address">holds ${a}</span>`)}
        ${spec.allows_privileged && html`<span class="tag warn">allows privileged apps</span>`}
        ${labels.map(([k, v]) => html`<span class="tag">${k}=${v}</span>`)}
      </span>`}
    >
      ${
        isAdmin() &&
        (spec.draining
          ? html`<button
              onClick=${() => undrain(id).then(() => toast(id + ' can run new instances again.'), showError)}
            >
              Undrain
            </button>`
          : html`<button onClick=${() => drain(id, c.ids.size, hasOthers)}>Drain</button>`)
      }
    <//>
    <${CellExplanation} id=${id} spec=${spec} />
    <${CellCharts} spec=${spec} />
    <h2 class="section">Instances</h2>
    ${
      !list.length
        ? html`<p class="muted">No instances.</p>`
        : html`<${Table} label="Instances" columns=${['App', 'Index', 'State', 'Memory', 'CPU']}>
            ${list.slice(0, 300).map((i) => {
              const u = store.usage.get(i.id) ?? [0, 0];
              return html`<tr key=${i.id}>
                <td>
                  <a class="appname" href=${'/apps/' + i.app}>
                    <span class="chip" style=${{ '--c': colour(i.app) }}></span>
                    ${i.app}
                  </a>
                </td>
                <td>${i.index}</td>
                <td>${stateOf(i)}</td>
                <td>${bytes(u[0])}</td>
                <td>${percent(u[1])}</td>
              </tr>`;
            })}
          <//>`
    } <${VolumesOf} cell=${id} />
    <h2 class="section">Events</h2>
    <${EventList} query=${'cell=' + encodeURIComponent(id)} />`;
}
