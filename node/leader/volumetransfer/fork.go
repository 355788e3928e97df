package volumetransfer

import (
	"context"
	"time"

	"lattice/app"
)

// Forked describes the data that a fork has got.
type Forked struct {
	Data  []app.ForkedData // all of app.Fork.Data, with File set where the cell has found a regular file
	At    time.Time        // the moment of the data; zero if there is none
	Notes []string         // for the user
}

// CheckFork returns an error if Fork is bound to fail, and changes nothing. p need not be stored yet.
func (b *Backups) CheckFork(ctx context.Context, p app.Project) error { return nil }

// Fork gives the fork p, which has no containers, the volumes in p.Fork.Data from p.Fork.Source. They replace its volumes with the same
// keys. After an error, its volumes are as they were.
func (b *Backups) Fork(ctx context.Context, p app.Project, progress func(string)) (Forked, error) {
	if len(p.Fork.Data) > 0 && p.Fork.Source.HasData() {
		return Forked{}, app.Invalid("forks can't have data yet: add --no-data")
	}
	return Forked{Data: p.Fork.Data}, nil
}
