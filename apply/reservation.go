package apply

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
)

// A Reservation keeps other operations out of the projects of a deploy.
type Reservation struct {
	key string // of the releases that take it over
	end context.CancelFunc

	granted context.Context // ends when somebody cancels the reservation or its releases
	revoke  context.CancelCauseFunc
}

// Reserve waits until no other operation changes the projects, and keeps it that way until ctx ends or the reservation is given up.
func (e *Env) Reserve(ctx context.Context, projects []string) (*Reservation, error) {
	slices.Sort(projects) // so that no two commands wait for each other

	r := &Reservation{key: rand.Text()}
	ctx, r.end = context.WithCancel(ctx)
	r.granted, r.revoke = context.WithCancelCause(context.Background())
	for _, project := range slices.Compact(projects) {
		err := e.Brain.ReserveRelease(ctx, app.ReleaseReservation{Project: project, Key: r.key}, r.revoke)
		if errors.Is(err, app.ErrConflict) {
			r.end()
			return nil, Fail(Failed, fmt.Errorf("the deploy has changed nothing: %w", err))
		}
		if err != nil {
			r.end()
			return nil, err
		}
	}

	return r, nil
}

// ReservationUntil returns the reservation of a release that has begun, and lasts until cancelled ends. Only During may be called.
func ReservationUntil(cancelled context.Context) *Reservation {
	return &Reservation{granted: cancelled}
}

// ReleaseKey returns the key for the releases of a new plan. r may be nil.
func (r *Reservation) ReleaseKey() string {
	if r == nil {
		return rand.Text()
	}
	return r.key
}

// During calls work with a context that also ends when somebody cancels r, which may be nil. The error then says that.
func (r *Reservation) During(ctx context.Context, work func(context.Context) error) error {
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
		return Fail(Failed, fmt.Errorf("the deploy has stopped: %w", context.Cause(r.granted)))
	}
	return err
}

// GiveUp ends r, which may be nil.
func (r *Reservation) GiveUp() {
	if r != nil {
		r.end()
	}
}

// Revoke ends the work under r, which may be nil, because somebody has cancelled its release.
func (r *Reservation) Revoke(cause error) {
	if r != nil {
		r.revoke(cause)
	}
}
