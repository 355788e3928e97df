package brain

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cluster"
)

// allowed reports whether the node is enrolled and not revoked. A brain stays while renewing a certificate after a jump
// of the clock.
func (l *leader) allowed(node string) bool { return l.secrets.Allowed(node) || l.isBrain(node) }

// isBrain reports whether a node is one of the cluster's brains.
func (b *brain) isBrain(node string) bool {
	all, _ := b.quorum.Brains()
	return node == b.node || slices.ContainsFunc(all, func(x app.Brain) bool { return x.Name == node })
}

// bareBrains returns the names of the brains that are in the gossip without a cell.
func (b *brain) bareBrains() (names []string) {
	for _, m := range b.members.Members() {
		if m.Meta.API != "" && m.Meta.Cell == "" && b.isBrain(m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// gossiping is cells with the other brains that have no cell: all of them need the gossip keys.
func (l *leader) gossiping() ([]app.Cell, <-chan struct{}) {
	all, changed := l.cells()
	for _, name := range l.bareBrains() {
		if name != l.node {
			all = append(all, app.Cell{ID: name})
		}
	}
	return all, changed
}

// cells returns the allowed cells of the cluster, and a channel that is closed when they change.
func (l *leader) cells() ([]app.Cell, <-chan struct{}) {
	changed := l.cellsChanged.Changed()
	cells := l.presence.Cells()
	if l.simulated != nil {
		more, _ := l.simulated()
		cells = append(cells, more...)
	}
	return slices.DeleteFunc(cells, func(c app.Cell) bool { return !l.allowed(c.ID) }), changed
}

// cellsForPlans is like cells, but marks cells in doubt as suspect. Gossip notices a dead leader later than the other
// brains do, and never notices a brain that is only cut off from the other brains. An instance with a new volume would
// wait for such a cell forever. A cell in doubt that gossips but misses three reports is left out as dead. Any other cell
// whose reports don't arrive is only marked as disconnected.
func (l *leader) cellsForPlans() (all []app.Cell, changed <-chan struct{}) {
	cells, changed := l.cells()
	all = cells[:0]
	for _, c := range cells {
		switch since, doubted := l.inDoubt.Load(c.ID); {
		case !doubted:
		case c.State != app.CellAlive: // gossip decides
			l.inDoubt.CompareAndSwap(c.ID, since, time.Now())
		case time.Since(since.(time.Time)) > 3*wire.ReportInterval(len(cells)):
			continue
		default:
			c.State = app.CellSuspect
		}
		all = append(all, c)
	}

	l.reports.markDisconnected(all, time.Now())
	return all, changed
}

// doubtFormerLeader puts the brain in doubt that has announced the last term.
func (l *leader) doubtFormerLeader() {
	if l.members == nil { // a single brain opens the first term before gossip starts
		return
	}

	var former cluster.Member
	for _, m := range slices.Concat(l.members.Members(), l.members.Gone()) {
		if m.Meta.Term > former.Meta.Term {
			former = m
		}
	}

	if former.Name != l.node {
		l.inDoubt.Store(former.Name, time.Now())
	}
}

// joinedCells is scheduler.Config.Joined.
func (l *leader) joinedCells() (ids []string) {
	if l.members == nil { // a single brain opens the first term before gossip starts
		return nil
	}
	for _, m := range l.members.Members() {
		if m.Meta.Cell != "" {
			ids = append(ids, m.Meta.Cell)
		}
	}
	return ids
}

// newPresence returns what decides which members are dead.
func (b *brain) newPresence(members *cluster.Cluster) *cluster.Presence {
	return &cluster.Presence{
		Cluster:      members,
		RestartGrace: restartGrace,
		Brains: func() []app.Brain {
			all, _ := b.quorum.Brains()
			return all
		},
		Needed: func(cell string) bool {
			l := b.leader.Load()
			return l == nil || l.sched.Knows(cell)
		},
		EmitEvent: func(e app.Event) {
			if b.leader.Load() != nil {
				b.journal.Emit(e)
			}
		},
		PrivateAddress: func(cell string) (ip netip.Addr) {
			if subnet := b.routes.Reached(cell); subnet.IsValid() {
				ip = subnet.Addr().Next()
			}
			return ip
		},
	}
}

// machineRuns is scheduler.Config.MachineRuns.
func (l *leader) machineRuns(cell string) bool {
	return l.presence.MachineRuns(cell) && l.allowed(cell)
}

// seenDead is scheduler.Config.SeenDead. A brain has been in the gossip before it became the leader.
func (l *leader) seenDead(cell string) bool { return l.presence.SeenDead(cell) }

// announceTerm tells cells through gossip that another brain leads now.
func (l *leader) announceTerm(ctx context.Context) error {
	for _, changed := l.quorum.Brains(); l.quorum.Single(); _, changed = l.quorum.Brains() { // its term goes on when others join
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}

	if err := l.members.AnnounceTerm(l.term.Number); err != nil {
		return err
	}

	<-ctx.Done()
	return nil
}

// watchMembership notifies cellsChanged when the result of cellsForPlans may have changed.
func (l *leader) watchMembership(ctx context.Context) error {
	failing := map[string]bool{}
	for {
		moved, changed := l.presence.Changed(), l.secrets.Changed()
		brains, probed := l.quorum.Brains()
		for _, b := range brains {
			if b.Healthy && failing[b.Name] {
				l.inDoubt.Delete(b.Name)
			} else if !b.Healthy && !failing[b.Name] && b.Name != l.node && b.Role != app.BrainLearner { // which may be joining
				l.inDoubt.Store(b.Name, time.Now())
			}
			failing[b.Name] = !b.Healthy
		}

		var crowd <-chan struct{}
		if l.simulated != nil {
			_, crowd = l.simulated()
		}

		l.cellsChanged.Notify()
		select {
		case <-ctx.Done():
			return nil
		case <-moved:
		case <-probed:
		case <-crowd:
		case <-changed:
		}
	}
}
