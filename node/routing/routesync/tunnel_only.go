package routesync

import (
	"context"
	"net/netip"
	"reflect"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/netd/control"
)

// A brain without a cell needs only the tunnel of the private network, so that the router reaches instances at their
// own addresses. Without the tunnel, cells open host ports for that router.

func (p *PrivateNetwork) hasCell() bool { return p.net != nil }

// TunnelProblem returns why a brain without a cell has no tunnel, or nil.
func (p *PrivateNetwork) TunnelProblem() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.problem
}

// machine returns how others reach this machine.
func (p *PrivateNetwork) machine() (app.Tunnel, app.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.announced, p.node
}

// keepTunnel keeps the tunnel up to date, and tells the routes which cells it reaches, until ctx is done.
func (p *PrivateNetwork) keepTunnel(ctx context.Context) error {
	tick := time.NewTicker(control.StatusInterval)
	defer tick.Stop()

	var applied control.Config
	for {
		status, err := p.updateTunnel(ctx, &applied)
		if ctx.Err() != nil {
			return nil
		}
		if before := p.TunnelProblem(); err != nil && (before == nil || before.Error() != err.Error()) {
			p.log.Warn("the router can't use the private network, so cells keep ports open for it", "err", err)
		}

		p.mu.Lock()
		p.problem = err
		p.mu.Unlock()

		p.routes.setTunnels(status.Tunnel.Connected(time.Now()))
		select {
		case <-ctx.Done():
			return nil
		case <-p.peersChanged:
		case <-tick.C:
		}
	}
}

// updateTunnel applies the current state of the private network if it differs from applied, and returns the state of
// the tunnel.
func (p *PrivateNetwork) updateTunnel(ctx context.Context, applied *control.Config) (status control.Status, err error) {
	if status, err = p.netd.Status(ctx); err != nil {
		return status, err // others needn't know of it
	}

	key, err := p.keys.Announced()
	if err != nil {
		return status, err
	}

	p.announce(app.Tunnel{Endpoint: netip.AddrPortFrom(p.members.Host(), app.TunnelPort), PublicKey: key})
	n := p.cell()
	if n == nil || !n.Subnet.IsValid() {
		return status, nil // not yet
	}

	c := control.Config{
		PrivateNetwork: cells.PrivateNetwork{Range: n.Range, Subnet: n.Subnet},
		NoNames:        true,
		Interface:      p.tunnelName,
		Port:           app.TunnelPort,
	}

	p.routes.mu.Lock()
	for _, other := range p.routes.peers {
		if other.Cell != p.id {
			c.Peers = append(c.Peers, cells.Peer{Cell: other.Cell, Subnet: other.Subnet, Endpoint: other.Endpoint, PublicKey: other.PublicKey})
		}
	}
	p.routes.mu.Unlock()

	if c.PrivateKey, err = p.keys.InUse(p.routes.tunnelKey()); err != nil || reflect.DeepEqual(c, *applied) {
		return status, err
	}
	if status, err = p.netd.Apply(ctx, c); err == nil {
		*applied = c
	}
	return status, err
}

// announce tells the leader how others reach the tunnel.
func (p *PrivateNetwork) announce(t app.Tunnel) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.announced != t {
		p.announced = t
		p.routes.reportDue.Notify()
	}
}
