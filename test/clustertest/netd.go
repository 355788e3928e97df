package clustertest

import (
	"context"
	"sync"
	"time"

	"lattice/cells"
	"lattice/cells/netd/control"
)

// A netd only says whether the tunnels to other machines work. Addresses of
// containers are reached without them.
type netd struct {
	machine *machine

	mu    sync.Mutex // guards what follows
	peers []cells.Peer
}

// Run implements routesync.Netd.
func (d *netd) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Apply implements routesync.Netd.
func (d *netd) Apply(ctx context.Context, c control.Config) (control.Status, error) {
	d.mu.Lock()
	d.peers = c.Peers
	d.mu.Unlock()
	return d.Status(ctx)
}

// Status implements routesync.Netd.
func (d *netd) Status(context.Context) (control.Status, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.machine.net.mu.Lock()
	work := d.machine.net.tunnels
	d.machine.net.mu.Unlock()

	t := &control.Tunnel{MTU: 1440}
	for _, p := range d.peers {
		to := control.Peer{Cell: p.Cell, Endpoint: p.Endpoint}
		if work {
			to.LastHandshake = time.Now()
		}
		t.Peers = append(t.Peers, to)
	}
	return control.Status{Names: true, Tunnel: t}, nil
}
