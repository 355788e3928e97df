package brain

import (
	"context"
	"slices"
	"time"

	"lattice/app"
	"lattice/cluster"
)

// allowed reports whether the cell is enrolled and not revoked.
func (b *brain) allowed(cell string) bool { return b.secrets.Allowed(cell) }

// cells returns the allowed cells of the cluster, and a channel that is closed when they change.
func (b *brain) cells() ([]app.Cell, <-chan struct{}) {
	changed := b.cellsChanged.Changed()
	cells, _ := cluster.CellsWithGrace(b.members.Members(), b.members.Gone(), restartGrace, time.Now())
	if b.simulated != nil {
		more, _ := b.simulated()
		cells = append(cells, more...)
	}
	return slices.DeleteFunc(cells, func(c app.Cell) bool { return !b.allowed(c.ID) }), changed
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
		var graceEnds <-chan time.Time
		if _, left := cluster.CellsWithGrace(nil, b.members.Gone(), restartGrace, time.Now()); left > 0 {
			graceEnds = time.After(left)
		}
		b.cellsChanged.Notify()
		select {
		case <-ctx.Done():
			return nil
		case <-moved:
		case <-crowd:
		case <-changed:
		case <-graceEnds:
		}
	}
}
