package routesync

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/sockets"
)

const (
	// idleAfter is how long a connection from another app must be silent after a response before it no longer holds up
	// the instance. The connection is then probably waiting in a pool.
	idleAfter = 5 * time.Second
	// settleTime is how long other cells may still send new connections to a draining instance.
	settleTime = time.Second
)

// A drainingContainer is one of this cell that gets no new connections.
type drainingContainer struct {
	since  time.Time
	warned bool // that its connections can't be listed
}

func (rs *Sync) isDrainingHere(in wire.RouteInstance) bool { return in.Draining && in.Cell == rs.id }

// openByName returns the connections that other apps have open at each draining instance of this cell, by GUID.
// Instances without anything are included, so that reports stay frequent. The result is never nil.
func (rs *Sync) openByName(ctx context.Context) map[string]app.OpenRequests {
	open := map[string]app.OpenRequests{}
	before := rs.draining
	rs.draining = map[string]*drainingContainer{}
	instances, isApp := rs.drainingHere()

	for _, in := range instances {
		d := before[in.GUID]
		if d == nil {
			d = &drainingContainer{since: time.Now()}
		}
		rs.draining[in.GUID] = d
		conns, err := rs.accepted(ctx, in.GUID)
		if err != nil && !d.warned && !errors.Is(err, app.ErrNotFound) && ctx.Err() == nil {
			d.warned = true
			rs.log.Warn("can't wait for the connections of other apps", "app", in.App, "instance", in.Index, "err", err)
		}

		var sum app.OpenRequests
		for _, c := range conns {
			if isApp(c.Client.Addr()) {
				sum = sum.Add(classify(c, time.Since(d.since)))
			}
		}
		open[in.GUID] = sum
	}

	return open
}

// drainingHere returns the cell's draining instances in the private network, and a function that tells container
// addresses from machine addresses. Routers count their own requests, and health checks don't matter.
func (rs *Sync) drainingHere() (all []wire.RouteInstance, isApp func(netip.Addr) bool) {
	member := rs.Network.cell()
	rs.mu.Lock()
	defer rs.mu.Unlock()

	if member == nil || len(rs.leaving) == 0 {
		return nil, nil
	}

	for name := range rs.leaving {
		for _, in := range rs.apps[name].Instances {
			if ip, err := netip.ParseAddr(in.IP); err == nil && rs.isDrainingHere(in) && member.Range.Contains(ip) {
				all = append(all, in)
			}
		}
	}

	machines := map[netip.Addr]bool{member.Subnet.Addr().Next(): true}
	for _, p := range rs.peers {
		machines[p.Subnet.Addr().Next()] = true
	}

	fixed := map[string]bool{} // Compose services connect from these
	for _, a := range rs.apps {
		if a.Compose && len(a.Addresses) == 1 {
			fixed[a.Addresses[0]] = true
		}
	}
	return all, func(ip netip.Addr) bool { return (member.Range.Contains(ip) && !machines[ip]) || fixed[ip.String()] }
}

// classify returns how to count a connection at an instance that has been draining for some time. Without knowing the
// protocol, data that flows one way is taken for a transfer, which ends by itself. If data still flows both ways, the
// client keeps using the connection, and may never hang up.
func classify(c sockets.Connection, draining time.Duration) app.OpenRequests {
	sent := c.SinceSent < draining-settleTime
	received := c.SinceReceived < draining-settleTime
	switch {
	case !c.Unanswered && !c.Sending && min(c.SinceSent, c.SinceReceived) >= idleAfter:
		return app.OpenRequests{}
	case sent && received:
		return app.OpenRequests{Connections: 1}
	case c.Unanswered:
		return app.OpenRequests{Requests: 1}
	case sent || c.Sending:
		return app.OpenRequests{Downloads: 1}
	}

	return app.OpenRequests{Connections: 1}
}
