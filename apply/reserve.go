package apply

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"lattice/app"
)

// A reservation keeps other operations out of the projects of some Files.
type reservation struct {
	key     string // of the releases that take it over
	end     context.CancelFunc
	refusal atomic.Pointer[error] // set if somebody has cancelled it
}

// Reserve waits until no other operation changes the projects of f, and keeps it that way until their deploy has ended, ctx ends, or
// the caller calls end. Call it before Prepare, whose plan would otherwise go stale. Without it, a deploy that meets another is refused.
func (e *Engine) Reserve(ctx context.Context, f *Files) (end func(), err error) {
	var projects []string
	for _, s := range f.specs {
		projects = append(projects, app.ProjectOf(s.App.Name))
	}
	slices.Sort(projects) // so that no two commands wait for each other

	r := &reservation{key: rand.Text()}
	ctx, r.end = context.WithCancel(ctx)
	onCancel := func(err error) { r.refusal.Store(&err) }
	for _, project := range slices.Compact(projects) {
		err := e.Brain.ReserveRelease(ctx, app.ReleaseReservation{Project: project, Key: r.key}, onCancel)
		if errors.Is(err, app.ErrConflict) {
			r.end()
			return nil, fail(Failed, fmt.Errorf("the deploy has changed nothing: %w", err))
		}
		if err != nil {
			r.end()
			return nil, err
		}
	}

	f.reservation = r
	return r.end, nil
}

// releaseKey returns the key for the releases of a new plan. r may be nil.
func (r *reservation) releaseKey() string {
	if r == nil {
		return rand.Text()
	}
	return r.key
}

// check returns an error if somebody has cancelled r, which may be nil.
func (r *reservation) check() error {
	if r == nil || r.refusal.Load() == nil {
		return nil
	}
	return fail(Failed, fmt.Errorf("the deploy has changed no app: %w", *r.refusal.Load()))
}

// giveUp ends r, which may be nil.
func (r *reservation) giveUp() {
	if r != nil {
		r.end()
	}
}
