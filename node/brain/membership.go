package brain

import (
	"context"
	"net/netip"
	"slices"

	"lattice/app"
	"lattice/cluster"
)

// allowed reports whether the cell is enrolled and not revoked. The one in this process stays while it renews its
// certificate after a jump of the clock.
func (b *brain) allowed(cell string) bool {
	return cell == b.localCell && cell != "" || b.secrets.Allowed(cell)
}

// cells returns the allowed cells of the cluster, and a channel that is closed when they change.
func (b *brain) cells() ([]app.Cell, <-chan struct{}) {
	changed := b.cellsChanged.Changed()
	cells := b.presence.Cells()
	if b.simulated != nil {
		more, _ := b.simulated()
		cells = append(cells, more...)
	}
	return slices.DeleteFunc(cells, func(c app.Cell) bool { return !b.allowed(c.ID) }), changed
}

// newPresence returns what decides which members are dead.
func (b *brain) newPresence(members *cluster.Cluster) *cluster.Presence {
	return &cluster.Presence{
		Cluster: members, RestartGrace: restartGrace, Needed: b.sched.Knows, EmitEvent: b.journal.Emit,
		PrivateAddress: func(cell string) (ip netip.Addr) {
			if subnet, ok := b.tunnels.Local(b.sched.NetworkPeers())[cell]; ok {
				ip = subnet.Addr().Next()
			}
			return ip
		},
	}
}

// machineRuns is scheduler.Config.MachineRuns.
func (b *brain) machineRuns(cell string) bool { return b.presence.MachineRuns(cell) && b.allowed(cell) }

// watchMembership notifies cellsChanged when the result of cells may have
// changed.
func (b *brain) watchMembership(ctx context.Context) error {
	for {
		moved, changed := b.presence.Changed(), b.secrets.Changed()
		var crowd <-chan struct{}
		if b.simulated != nil {
			_, crowd = b.simulated()
		}
		b.cellsChanged.Notify()
		select {
		case <-ctx.Done():
			return nil
		case <-moved:
		case <-crowd:
		case <-changed:
		}
	}
}
