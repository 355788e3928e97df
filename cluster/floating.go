package cluster

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"lattice/app"
)

// SetFloating announces this node's state for a floating address, without waiting for the other nodes. The error is
// app.ErrInvalid if the Meta has no room for another address.
func (c *Cluster) SetFloating(addr netip.Addr, s app.FloatingState) error {
	c.metaMu.Lock()
	defer c.metaMu.Unlock()

	m := c.current
	if was, ok := m.Floating[addr]; ok && was == s {
		return nil
	}

	m.Floating = map[netip.Addr]app.FloatingState{}
	maps.Copy(m.Floating, c.current.Floating)
	m.Floating[addr] = s

	b, err := m.encode()
	if err != nil {
		return err
	}

	c.current = m
	c.meta.Store(&b)
	_ = c.list.Load().UpdateNode(time.Millisecond) // the only error is that the news is still on its way
	return nil
}

// IsFloating reports whether addr is a floating address of this node.
func (c *Cluster) IsFloating(addr netip.Addr) bool {
	_, ok := c.currentMeta().Floating[addr]
	return ok
}

// Name returns the name of this node.
func (c *Cluster) Name() string { return c.name }

// Answers pings another node, and reports whether a reply arrives within 200 ms.
func (c *Cluster) Answers(m Member) bool {
	to, err := netip.ParseAddrPort(m.Address)
	if err == nil {
		c.endSolitude()
		_, err = c.list.Load().Ping(m.Name, net.UDPAddrFromAddrPort(to))
	}
	return err == nil
}

// Rejoin starts looking for lost nodes, and returns without waiting. Call Rejoin at a sign that a partition has ended.
func (c *Cluster) Rejoin() { c.table.rejoinNow.Notify() }

// FloatingAddresses returns the floating addresses of members, in order.
func FloatingAddresses(members []Member) (all []app.FloatingAddress) {
	for _, m := range members {
		for addr, state := range m.Meta.Floating {
			i, found := slices.BinarySearchFunc(all, addr, func(f app.FloatingAddress, a netip.Addr) int { return f.Address.Compare(a) })
			if !found {
				all = slices.Insert(all, i, app.FloatingAddress{Address: addr})
			}
			all[i].Add(m.Name, state)
		}
	}
	return all
}

// held returns the floating addresses that the node holds, in order.
func (m Member) held() (all []netip.Addr) {
	for addr, state := range m.Meta.Floating {
		if state.Holds() && m.State == app.CellAlive {
			all = append(all, addr)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
