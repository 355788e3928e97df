// Adds a cell: a join token, the commands for the new machine, and the tokens that are still open.
import { html, useState } from '../lib.js';
import { call } from '../api.js';
import { useStore } from '../store.js';
import { usePolled } from '../watched.js';
import { Copyable, Empty, Failure, Head, Icon, Section, Table, ask } from '../ui.js';
import { isAdmin, session } from '../session.js';
import { count, moment, shell } from '../format.js';

export const AddMachineButton = () =>
  isAdmin() && html`<a class="button" href="/add-machine"><${Icon} name="Plus" />Add a machine</a>`;

// joinScript returns the commands that download Lattice from the brain at address, and install it. curl verifies the brain with
// the cluster's CA, under the name api.ServerName. The token only passes through pipes, so no process list shows it.
/** @param {API.NewJoinToken} token */
function joinScript({ token, ca }, address) {
  const brain = /:\d+$/.test(address) ? address : address + ':7443';
  return [
    `join_token=${shell(token)}`,
    `cd && echo ${shell(ca.trim())} > lattice-ca.pem &&`,
    `echo "Authorization: Bearer $join_token" | curl -fsS -H @- -o lattice \\`,
    `  --cacert lattice-ca.pem --noproxy '*' --connect-to ${shell('::' + brain)} \\`,
    `  "https://brain.lattice.internal/api/v1/join/binary/$(uname -m)" &&`,
    `chmod +x lattice &&`,
    `echo "$join_token" | ./lattice install cell --join ${shell(brain)} --token-file /dev/stdin`,
  ].join('\n');
}

/** @param {{ token: API.NewJoinToken }} props */
function Commands({ token }) {
  const [address, setAddress] = useState(new URL(session.info.api_url || location.origin).host);
  return html`<div class="card pad stack fit">
    <div>
      <h2>Run this as root on the new machine</h2>
      <span class="muted">
        It downloads Lattice from the brain and installs it as a service. The token in it works once, until
        ${moment(token.expires_at)}, and won't be shown again. ${token.note}
      </span>
    </div>
    <label class="field">
      The brain's address <span class="hint">Change it if the new machine reaches the brain at another one.</span>
      <input class="search" spellcheck=${false} value=${address} onInput=${(e) => setAddress(e.target.value)} />
    </label>
    <${Copyable} text=${joinScript(token, address.trim())} label="the commands" />
    <span class="hint">
      If its processor differs from the brain's, first put a matching binary into the brain's data directory, for
      example as <code>clients/lattice-linux-arm64</code>.
    </span>
    <div class="note info" role="status">Waiting for the machine to join…</div>
  </div>`;
}

function Joined({ id, again }) {
  const isAlive = useStore(500).cells.get(id)?.spec?.state === 'ALIVE';
  return html`<div role="status">
    <${Empty} icon=${isAlive ? 'CircleCheck' : 'Clock'} title=${isAlive ? `${id} has joined` : `${id} is starting`}>
      <p>
        ${
          isAlive
            ? 'New instances can run on it now.'
            : 'Its token was accepted. If this takes long, check the output on the machine.'
        }
      </p>
      ${isAlive && html`<a class="button primary" href=${'/cells/' + encodeURIComponent(id)}>Open ${id}</a>`}
      <button onClick=${again}>Add another</button>
    <//>
  </div>`;
}

function Start({ created }) {
  const [{ busy, error }, setState] = useState({});
  const create = () => {
    setState({ busy: true });
    call('POST', '/tokens', { ttl: '1h', uses: 1 }).then(created, (err) => setState({ error: err.message }));
  };
  return html`<${Failure} error=${error} />
    <${Empty} icon="Server" title="Give your apps more room">
      <p>You need root on a Linux machine that has systemd and curl, and can reach the other machines.</p>
      ${session.info.local_only && html`<p>A join token opens this cluster and its apps to the network.</p>`}
      <button class="primary" disabled=${busy} onClick=${create}>Create a join token</button>
    <//>`;
}

/** @param {Props<{ token: API.JoinTokenStatus }>} props */
function OpenToken({ token, done }) {
  const revoke = () =>
    ask({
      title: `Revoke the token ${token.id}`,
      action: 'Revoke',
      danger: true,
      command: `ltc token remove ${token.id}`,
      effect: 'No machine can join with it any more; machines that have joined stay.',
      run: () => call('DELETE', `/tokens/${token.id}`).then(done),
    });
  const kind = token.brain ? 'brain' : 'cell';
  return html`<tr>
    <td><code>${token.id}</code></td>
    <td data-label="Admits">${token.uses ? count(token.uses - token.used, kind) : 'any number of cells'}</td>
    <td data-label="Expires">${moment(token.expires_at)}</td>
    <td class="right actions">
      <button class="quiet danger" aria-label=${'Revoke ' + token.id} onClick=${revoke}>Revoke</button>
    </td>
  </tr>`;
}

function Steps() {
  const [{ value: tokens = [], error }, reload] = usePolled('/tokens', 2000);
  const [token, setToken] = useState(null);
  const status = tokens.find((t) => t.id === token?.id) ?? token;
  const joined = status?.cells[0];
  const isWaiting = !joined && status?.state === 'valid';
  const open = tokens.filter((t) => t.state === 'valid').reverse();
  return html`<${Failure} error=${error} /> ${joined && html`<${Joined} id=${joined} again=${() => setToken(null)} />`}
    ${isWaiting && html`<${Commands} token=${token} />`}
    ${!joined && !isWaiting && html`<${Start} created=${setToken} />`}
    ${
      open.length > 0 &&
      html`<${Section} title="Open join tokens" sub="Anybody who has one of these can add a machine.">
        <${Table}
          label="Open join tokens"
          stacked
          columns=${['ID', 'Admits', 'Expires', html`<span class="sr">Actions</span>`]}
        >
          ${open.map((t) => html`<${OpenToken} key=${t.id} token=${t} done=${reload} />`)}
        <//>
      <//>`
    }`;
}

export function AddMachine() {
  return html`<${Head}
      title="Add a machine"
      crumb=${html`<a href="/cells">Cells</a>`}
      sub="It joins the cluster as a cell, and runs apps."
    />
    ${isAdmin() ? html`<${Steps} />` : html`<${Empty} icon="Lock" title="Only an admin can add a machine" />`}`;
}
