package scheduler

import (
	"sync"
	"time"

	"lattice/app"
)

// A snapshotNamer remembers the time in the last name of NewSnapshotName. The zero value is ready to use.
type snapshotNamer struct {
	mu   sync.Mutex
	last time.Time
}

// NewSnapshotName returns a name that no other snapshot of this term has. All names that the leader chooses come from here, because
// a cell takes no snapshot that it seems to have: an update would otherwise adopt its release's earlier snapshot, and a restore
// would lose the writes in between.
func (s *Scheduler) NewSnapshotName(kind app.SnapshotKind) string {
	n := &s.snapshotNames
	n.mu.Lock()
	defer n.mu.Unlock()

	n.last = n.last.Add(time.Millisecond) // the resolution of names
	if now := time.Now().Truncate(time.Millisecond); now.After(n.last) {
		n.last = now
	}
	return app.KeptSnapshotName(n.last, kind)
}
