package cluster

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// A list is the memberlist of one address of this node. memberlist can't change the address of a running node, so
// Move replaces the list.
type list struct {
	*memberlist.Memberlist
	replaced *atomic.Bool // ignore the list's events, because the timers keep firing after Shutdown
	solitary bool         // see endSolitude
}

// openList starts a memberlist that advertises host, or memberlist's own choice if that is empty.
func (c *Cluster) openList(host string, solitary bool) error {
	cfg := *c.config
	d := &delegate{meta: c.meta, table: c.table, log: c.log}
	cfg.AdvertiseAddr = host
	cfg.Transport = borrowedTransport{c.transport}
	cfg.Delegate = d
	cfg.Events = d
	cfg.Ping = d
	cfg.Conflict = d

	if solitary {
		cfg.Transport = deafTransport{borrowedTransport{c.transport}}
		cfg.GossipInterval = 0
		cfg.ProbeInterval = 0
		cfg.PushPullInterval = 0
	}

	ml, err := memberlist.Create(&cfg)
	if err != nil {
		return err
	}

	c.list.Store(&list{ml, &d.muted, solitary})
	c.addr.Store(new(netip.MustParseAddrPort(ml.LocalNode().Address())))
	return nil
}

// Move changes the IP address at which other nodes reach this node, including the address in Meta.API. To the others, a
// move looks like a quick restart: the node leaves and returns. Move blocks for up to a few seconds, and does nothing
// after Close. After an error, the node isn't a member until Move succeeds.
func (c *Cluster) Move(ctx context.Context, to netip.Addr) error {
	c.endSolitude()
	if err := c.replaceList(to); err != nil {
		return fmt.Errorf("gossip at %s: %w", to, err)
	}
	c.rejoinAfterMove(ctx)
	m := c.currentMeta()
	m.leaving = false
	return c.updateMeta(m, leaveTimeout)
}

func (c *Cluster) replaceList(to netip.Addr) error {
	c.closeMu.Lock()
	defer c.closeMu.Unlock()

	if c.isClosed() {
		return nil
	}

	m := c.currentMeta()
	m.leaving = true // until rejoined, because news of the departure may arrive after news of the return
	if _, port, err := net.SplitHostPort(m.API); err == nil {
		m.API = net.JoinHostPort(to.String(), port)
	}

	encoded, err := m.encode()
	if err != nil {
		return err
	}
	if old := c.list.Load(); !old.replaced.Swap(true) { // answers to its probes go to the old address
		c.announceLeave() // the others only accept a new address for a node that is gone
		if err := old.Shutdown(); err != nil {
			return err
		}
	}

	c.metaMu.Lock()
	defer c.metaMu.Unlock()

	c.current = m
	c.meta.Store(&encoded)
	if err := c.openList(to.String(), false); err != nil {
		return err
	}

	c.table.changed.Notify() // now that Addr returns the new address
	return nil
}

// rejoinAfterMove introduces the new list to the other nodes. Nodes that the new list doesn't hear of would never be
// probed, and so count as dead.
func (c *Cluster) rejoinAfterMove(ctx context.Context) {
	if err := c.joinAny(ctx, c.table.peers()); err != nil {
		c.log.Debug("no node answers at the new address yet", "err", err)
	}
	for _, m := range c.table.others() {
		if !slices.ContainsFunc(c.list.Load().Members(), func(n *memberlist.Node) bool { return n.Name == m.Name }) {
			c.table.setGone(m.Name)
		}
	}
}

// A borrowedTransport stays open when its list shuts down, so that no other program can take the port during a move.
type borrowedTransport struct{ *limitedTransport }

// Shutdown implements memberlist.Transport.
func (borrowedTransport) Shutdown() error { return nil }
