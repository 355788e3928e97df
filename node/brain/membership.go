package brain

import (
	"context"
	"slices"
	"time"

	"lattice/app"
	"lattice/cluster"
)

// refuteGrace is how long a node that is declared dead has to refute that. A
// node that was itself disconnected declares the others dead when it returns.
// They refute it within milliseconds, and their instances must not be moved
// because of it.
const refuteGrace = 500 * time.Millisecond

// allowed reports whether the cell is enrolled and not revoked.
func (b *brain) allowed(cell string) bool { return b.secrets.Allowed(cell) }

// cells returns the allowed cells of the cluster, and a channel that is closed
// when they change. A cell that left counts as suspect during a grace period:
// its containers keep running, and it may be restarting. So does a cell that
// was declared dead, until it had time to refute that.
func (b *brain) cells() ([]app.Cell, <-chan struct{}) {
	changed := b.cellsChanged.Changed()
	cells := cluster.Cells(b.members.Members())
	known := map[string]bool{}
	for _, c := range cells {
		known[c.ID] = true
	}
	for _, m := range b.members.Gone() {
		if time.Since(m.Since) > graceFor(m) {
			continue
		}
		for _, c := range cluster.Cells([]cluster.Member{m}) {
			if !known[c.ID] {
				known[c.ID] = true
				c.State = app.CellSuspect
				cells = append(cells, c)
			}
		}
	}
	if b.simulated != nil {
		more, _ := b.simulated()
		cells = append(cells, more...)
	}
	return slices.DeleteFunc(cells, func(c app.Cell) bool { return !b.allowed(c.ID) }), changed
}

// graceFor returns how long a node that is gone counts as suspect.
func graceFor(m cluster.Member) time.Duration {
	if m.Left {
		return restartGrace
	}
	return refuteGrace
}

// watchMembership notifies cellsChanged when the result of cells may have
// changed.
func (b *brain) watchMembership(ctx context.Context) error {
	for {
		moved, changed := b.members.Changed(), b.secrets.Changed()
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
		case <-b.graceEnds():
		}
	}
}

// graceEnds returns a channel that fires when the next grace period ends; nil
// if there is none.
func (b *brain) graceEnds() <-chan time.Time {
	var next <-chan time.Time
	soonest := restartGrace
	for _, m := range b.members.Gone() {
		if left := graceFor(m) - time.Since(m.Since); left > 0 && left <= soonest {
			soonest = left
			next = time.After(left)
		}
	}
	return next
}
