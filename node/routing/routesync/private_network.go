package routesync

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/netd/control"
	"lattice/cluster"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/node/run"
)

const minNetworkInterval = 5 * time.Millisecond // between two updates of the private network

// Netd is the name server of a cell's containers, and the tunnel to other cells.
type Netd interface {
	Run(ctx context.Context) error // supervises the program until ctx is done; the program then keeps running
	Apply(ctx context.Context, c control.Config) (control.Status, error)
	Status(ctx context.Context) (control.Status, error)
}

// A Network is the kernel's part of the private network.
type Network interface {
	SetPrivateNetwork(ctx context.Context, n cells.PrivateNetwork) error
	SetMTU(mtu int)       // of new containers' links
	ForwardBlocked() bool // reports whether a firewall drops packets from other hosts to containers
	// RefusedConnections returns the connections that PrivateNetwork.Egress refused since the last call.
	RefusedConnections() ([]cells.RefusedConnection, error)
	// LimitConnections refuses new connections from projects that are at the limit of open connections, and returns the
	// projects that have newly reached that limit.
	LimitConnections() (reached []string, limit int, err error)
}

// A PrivateNetwork connects the containers of the cell with other apps. It configures the kernel and lattice-netd from
// the brain's routes and the cell's own state.
type PrivateNetwork struct {
	net          Network // nil: there is no cell, see tunnel_only.go
	netd         Netd    // nil: there is no name server and no tunnel
	log          *slog.Logger
	id           string // of the cell
	tunnelName   string // of the network interface
	keys         *control.Keys
	logEvent     func(stream, name string, index int, source, text string) // set before run
	changed      notify.Signal
	peersChanged notify.Signal    // only without a cell
	members      *cluster.Cluster // set before Join and run
	routes       *Sync            // knows the apps and the other cells

	applyMu sync.Mutex     // held while a change is put into effect; locked first
	sent    control.Config // the last one that lattice-netd has accepted; guarded by applyMu

	mu      sync.Mutex // guards what follows; locked last
	member  *wire.CellNetwork
	node    app.Node                     // of this process
	isNew   bool                         // Join has not put member into effect
	appAt   func() map[appAddress]string // see AppAt; nil before the first apply
	noNames bool                         // lattice-netd can't answer, for example because another program has its port

	// Only without a cell:
	announced app.Tunnel // zero: there is no tunnel
	problem   error      // why it doesn't work
}

func newPrivateNetwork(c Config, routes *Sync) *PrivateNetwork {
	return &PrivateNetwork{
		net:          c.Network,
		netd:         c.Netd,
		log:          c.Log.With("part", "private network"),
		id:           c.ID,
		tunnelName:   c.TunnelName,
		keys:         control.NewKeys(c.KeyFile),
		changed:      notify.NewSignal(),
		peersChanged: notify.NewSignal(),
		routes:       routes,
	}
}

// Join implements agent.PrivateNetwork. Containers that start afterwards get an address in the private network.
func (p *PrivateNetwork) Join(ctx context.Context, n *wire.CellNetwork) {
	p.setCell(n)
	p.mu.Lock()
	isNew := p.isNew
	p.isNew = false
	p.mu.Unlock()
	if !isNew {
		return
	}
	if err := p.apply(ctx); err != nil && ctx.Err() == nil {
		p.log.Error("can't join the private network, retrying", "err", err)
		p.changed.Notify()
	}
}

// setCell sets the cell's part of the private network. nil changes nothing.
func (p *PrivateNetwork) setCell(n *wire.CellNetwork) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n != nil && !reflect.DeepEqual(p.member, n) {
		p.member = n
		p.isNew = true
		if in := p.routes.Ingress; in != nil {
			in.SetContainerSources(n.Sources)
		}
	}
}

// cell returns the cell's part of the private network, or nil if no part is assigned yet.
func (p *PrivateNetwork) cell() *wire.CellNetwork {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.member
}

// Contains implements agent.PrivateNetwork.
func (p *PrivateNetwork) Contains(ip netip.Addr) bool {
	n := p.cell()
	return n != nil && n.Range.Contains(ip)
}

// HasHostPorts implements agent.PrivateNetwork.
func (p *PrivateNetwork) HasHostPorts(ip netip.Addr) bool {
	n := p.cell()
	return n == nil || !n.NoHostPorts || !n.Subnet.Contains(ip)
}

// An appAddress is an address that an app connects from. project is empty unless only that project's apps see it.
type appAddress struct {
	ip      netip.Addr
	project string
}

// AppAt implements agent.PrivateNetwork.
func (p *PrivateNetwork) AppAt(ip netip.Addr, project string) string {
	p.mu.Lock()
	appAt := p.appAt
	p.mu.Unlock()
	if appAt == nil {
		return ""
	}
	return cmp.Or(appAt()[appAddress{ip, project}], appAt()[appAddress{ip: ip}])
}

// appsByAddress returns the unique names of the services by the addresses that they connect from.
func appsByAddress(services []cells.Service) map[appAddress]string {
	all := map[appAddress]string{}
	for _, s := range services {
		for _, in := range s.Instances {
			all[appAddress{ip: in.IP}] = s.App
		}
		if ip := s.FixedAddress(); ip.IsValid() {
			all[appAddress{ip, app.ProjectOf(s.App)}] = s.App
		}
	}
	return all
}

// Nameserver implements agent.PrivateNetwork.
func (p *PrivateNetwork) Nameserver() netip.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.netd == nil || p.member == nil || p.noNames {
		return netip.Addr{}
	}
	return control.NameServer
}

// Tunnel implements agent.PrivateNetwork.
func (p *PrivateNetwork) Tunnel() app.Tunnel {
	if p.netd == nil || p.cell() == nil {
		return app.Tunnel{}
	}

	key, err := p.keys.Announced()
	if err != nil {
		p.log.Error("can't read the key of the private network", "err", err)
		return app.Tunnel{}
	}

	return app.Tunnel{
		Endpoint:  netip.AddrPortFrom(p.members.Host(), app.TunnelPort),
		PublicKey: key,
		Blocked:   p.net.ForwardBlocked(),
	}
}

// Node implements agent.PrivateNetwork.
func (p *PrivateNetwork) Node() app.Node {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.node
}

// SetNode sets the value that Node returns.
func (p *PrivateNetwork) SetNode(n app.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.node = n
	p.changed.Notify()
	p.routes.reportDue.Notify()
}

// BrainMoved applies a new address of the brain.
func (p *PrivateNetwork) BrainMoved() { p.changed.Notify() }

// run applies all changes until ctx is done.
func (p *PrivateNetwork) run(ctx context.Context) error {
	var retry <-chan time.Time // changes don't wait for the retry, because draining instances depend on prompt updates
	throttle := backoff.Throttle{Interval: minNetworkInterval, Longest: time.Second}
	failures := 0
	joined := p.members.Changed()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.changed:
		case <-joined:
		case <-retry:
		}

		joined = p.members.Changed()
		began := time.Now()
		if err := p.apply(ctx); err != nil && ctx.Err() == nil {
			p.log.Error("can't update the private network, retrying", "err", err)
			failures++
			retry = time.After(backoff.Jitter(backoff.Delay(failures, 100*time.Millisecond, 10*time.Second)))
		} else {
			failures = 0
			retry = nil
		}
		throttle.Sleep(ctx, began)
	}
}

// tunnelKey returns the public key by which the other cells know this cell, or "".
func (rs *Sync) tunnelKey() string {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, c := range rs.peers {
		if c.Cell == rs.id {
			return c.PublicKey
		}
	}
	return ""
}

// knownPorts returns the control ports that no node reports: the tunnel's, which isn't in the node's process, and the
// API's, in case the brain has yet to report.
func (p *PrivateNetwork) knownPorts(routes *Sync) []uint16 {
	brain, _ := routes.client.RegistryEndpoint()
	if port, err := strconv.ParseUint(brain.Port(), 10, 16); err == nil {
		return []uint16{app.TunnelPort, uint16(port)}
	}
	return []uint16{app.TunnelPort}
}

// Nodes returns the addresses of all nodes of the cluster, including this node.
func (p *PrivateNetwork) Nodes() []netip.Addr {
	p.routes.mu.Lock()
	defer p.routes.mu.Unlock()
	return p.nodes(p.routes)
}

// nodes returns the addresses of all nodes of the cluster: the current gossip members, and nodes that gossip may just
// be unable to reach.
func (p *PrivateNetwork) nodes(routes *Sync) []netip.Addr {
	var all []netip.Addr
	for _, m := range p.members.Members() {
		if ip, err := netip.ParseAddr(m.Host); err == nil {
			all = append(all, ip)
		}
	}

	for _, c := range routes.peers {
		all = append(all, c.Endpoint.Addr())
	}

	brain, _ := routes.client.RegistryEndpoint()
	if ip, err := netip.ParseAddr(brain.Hostname()); err == nil {
		all = append(all, ip)
	}
	all = slices.DeleteFunc(all, func(ip netip.Addr) bool { return !ip.IsValid() })
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// routerAddress returns where apps reach the routes of the cluster: on this cell
// if it has a router, else on the brain.
func (p *PrivateNetwork) routerAddress(routes *Sync) netip.Addr {
	if routes.Ingress == nil && routes.client != nil {
		brain, _ := routes.client.RegistryEndpoint()
		if ip, err := netip.ParseAddr(brain.Hostname()); err == nil && !ip.IsLoopback() {
			return ip
		}
	}
	return p.members.Host()
}

// apply puts the current state into effect. Before the cell has joined a private
// network there is nothing to do.
func (p *PrivateNetwork) apply(ctx context.Context) error {
	p.applyMu.Lock()
	defer p.applyMu.Unlock()

	version := p.routes.tableVersion()
	member := p.cell()
	if member == nil || !p.hasCell() {
		p.routes.confirm(version)
		return nil
	}

	c := p.config(*member)
	services := c.Services
	p.mu.Lock()
	p.appAt = sync.OnceValue(func() map[appAddress]string { return appsByAddress(services) }) // only sleeping apps need it
	p.mu.Unlock()

	err := p.net.SetPrivateNetwork(ctx, c.PrivateNetwork)
	p.routes.confirm(version) // also after an error: one cell's trouble must not hold up all updates
	if err != nil || p.netd == nil {
		return err
	}
	if c.PrivateKey, err = p.keys.InUse(p.routes.tunnelKey()); err != nil {
		return fmt.Errorf("read the cell's key: %w", err)
	}

	status, err := p.configureNetd(ctx, c)
	p.mu.Lock()
	p.noNames = status.Error != "" && !status.Names
	p.mu.Unlock()

	if status.Tunnel != nil {
		p.net.SetMTU(status.Tunnel.MTU)
	}
	return err
}

// configureNetd sends c, unless lattice-netd is working with it already. The caller must hold p.applyMu.
func (p *PrivateNetwork) configureNetd(ctx context.Context, c control.Config) (control.Status, error) {
	if reflect.DeepEqual(&c, &p.sent) {
		if status, err := p.netd.Status(ctx); err == nil && status.Names && status.Error == "" {
			return status, nil
		}
	}

	p.sent = control.Config{}
	status, err := p.netd.Apply(ctx, c)
	if err == nil {
		p.sent = c
	}
	return status, err
}

// followTunnels tells the routes which other cells are connected, and reports dropped
// DNS queries, until ctx is done.
func (p *PrivateNetwork) followTunnels(ctx context.Context) error {
	var drops dropReporter
	var answered time.Time
	for more := true; more; more = backoff.Tick(ctx, control.StatusInterval) {
		if !p.routes.hasOtherCells() && time.Since(answered) < droppedInterval { // lattice-netd can stay asleep
			p.routes.setTunnels(nil)
			continue
		}

		status, err := p.netd.Status(ctx)
		if err != nil {
			continue // it is starting again
		}

		answered = time.Now()
		p.routes.setTunnels(status.Tunnel.Connected(time.Now()))
		for ip, n := range drops.next(status.Dropped, time.Now()) {
			if in, ok := p.routes.localByAddress()[ip.String()]; ok {
				p.logDropped(in, fmt.Sprintf("%d of its DNS queries", n))
			}
		}
	}

	return nil
}

// addParts adds what keeps lattice-netd running and informed.
func (p *PrivateNetwork) addParts(group *run.Group) {
	group.Add("private network", p.run)
	if p.hasCell() {
		group.Add("refused connections", p.logRefused)
		group.Add("limit of connections", p.limitConnections)
	}
	if p.netd == nil {
		p.routes.setTunnels(nil)
		return
	}

	if p.hasCell() {
		group.Add("name server and tunnel", p.netd.Run)
		group.Add("state of the tunnel", p.followTunnels)
	} else {
		group.Add("tunnel", p.keepTunnel)
	}
	group.Add("keys of the tunnel", func(ctx context.Context) error { return p.keys.Run(ctx, p.log) })
}
