package apply

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
)

// A reservation keeps other operations out of the projects of some Files.
type reservation struct {
	key string // of the releases that take it over
	end context.CancelFunc

	granted context.Context // ends when somebody cancels the reservation or its releases
	revoke  context.CancelCauseFunc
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
	r.granted, r.revoke = context.WithCancelCause(context.Background())
	for _, project := range slices.Compact(projects) {
		err := e.Brain.ReserveRelease(ctx, app.ReleaseReservation{Project: project, Key: r.key}, r.revoke)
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

// during calls work with a context that also ends when somebody cancels r, which may be nil. The error then says that.
func (r *reservation) during(ctx context.Context, work func(context.Context) error) error {
	if r == nil {
		return work(ctx)
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(r.granted, stop)()

	var err error
	if r.granted.Err() == nil {
		err = work(ctx)
	}
	if r.granted.Err() != nil {
		return fail(Failed, fmt.Errorf("the deploy has stopped: %w", context.Cause(r.granted)))
	}
	return err
}

// giveUp ends r, which may be nil.
func (r *reservation) giveUp() {
	if r != nil {
		r.end()
	}
}
