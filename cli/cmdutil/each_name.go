package cmdutil

import (
	"context"
	"errors"
	"fmt"

	"lattice/api/client"
)

// A Batch performs the same operation on several items, and continues after a failure.
type Batch struct {
	St     *Streams
	Items  string // the plural noun for the items, such as "apps"
	Done   string // past participle, as in "were not removed"
	Failed []error
}

// Each calls step for each of names, and returns the names for which step succeeded.
func (b *Batch) Each(names []string, step func(name string) error) (fine []string) {
	for _, name := range names {
		if err := step(name); err != nil {
			b.Failed = append(b.Failed, err)
			continue
		}
		fine = append(fine, name)
	}
	return fine
}

// Outcome returns a single failure unchanged. Several failures are printed, and the returned error gives their number.
func (b *Batch) Outcome(n int) error {
	if len(b.Failed) <= 1 {
		return errors.Join(b.Failed...)
	}
	for _, err := range b.Failed {
		b.St.PrintError(err)
	}
	return Fail(ExitCode(b.Failed[0]), fmt.Errorf("%d of %d %s were not %s", len(b.Failed), n, b.Items, b.Done))
}

// ForEach calls step for each of names, with patterns expanded to the matching apps, and stops when ctx ends.
func (st *Streams) ForEach(ctx context.Context, b *client.Client, names []string, done string, step func(name string) error) error {
	names, err := ExpandPatterns(ctx, b, names)
	if err != nil {
		return err
	}

	all := Batch{St: st, Items: "apps", Done: done}
	all.Each(names, func(name string) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return step(name)
	})
	return all.Outcome(len(names))
}
