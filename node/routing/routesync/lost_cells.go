package routesync

import (
	"context"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/wire"
)

// Without a leader, nobody takes the instances of a dead machine out of the routes. Each would keep delaying requests
// until their connection times out. So meanwhile a node goes by gossip. That doesn't apply with a single brain, whose
// process is often down while the containers work.

// setFollowing says whether the leader's routes are arriving.
func (rs *Sync) setFollowing(following bool) {
	if rs.following.Swap(following) != following {
		rs.followingChanged.Notify()
	}
}

// followGossip keeps rs.present up to date until ctx is done.
func (rs *Sync) followGossip(ctx context.Context) error {
	for members := rs.Network.members; ; {
		var gossiped <-chan struct{}
		var present map[string]bool
		if !rs.following.Load() && len(rs.client.Addresses()) > 1 {
			gossiped = members.Changed()
			present = map[string]bool{rs.id: true}
			for _, m := range slices.Concat(members.Members(), members.Gone()) {
				if m.State != app.CellDead || m.Left { // the containers of a cell that has left keep running
					present[m.Meta.Cell] = true
				}
			}
		}

		rs.setPresent(present)
		select {
		case <-ctx.Done():
			return nil
		case <-gossiped:
		case <-rs.followingChanged:
		}
	}
}

func (rs *Sync) setPresent(present map[string]bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !maps.Equal(present, rs.present) {
		rs.present = present
		rs.setAllApps()
	}
}

// avoidLostCells returns instances, with new connections turned away from cells that aren't present, provided that
// another instance is ready.
func avoidLostCells(instances []wire.RouteInstance, present map[string]bool) []wire.RouteInstance {
	if !slices.ContainsFunc(instances, func(in wire.RouteInstance) bool {
		return present[in.Cell] && in.Instance().Accepting()
	}) {
		return instances
	}

	instances = slices.Clone(instances)
	for i, in := range instances {
		instances[i].Draining = in.Draining || !present[in.Cell]
	}
	return instances
}
