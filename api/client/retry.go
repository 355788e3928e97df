package client

import (
	"context"
	"errors"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
)

// Pauses before a broken stream is opened again.
const (
	firstRetry   = 200 * time.Millisecond
	longestRetry = 2 * time.Second
)

// RetryStream calls stream again whenever the stream breaks, until ctx ends or an error is permanent. lost is called
// with each error that leads to a retry.
func RetryStream(ctx context.Context, stream func(context.Context) error, lost func(error)) error {
	retry := backoff.Backoff{First: firstRetry, Longest: longestRetry}
	for {
		began := time.Now()
		err := stream(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case permanent(err):
			return err
		case time.Since(began) > longestRetry:
			retry.Reset()
		}

		if err != nil {
			lost(err)
		}
		if !retry.Sleep(ctx) {
			return ctx.Err()
		}
	}
}

// An Outage decides which errors of RetryStream are worth telling a user. The zero value means that the stream works.
type Outage struct{ told error }

// IsNews reports whether err is the first error of the outage, or the first that says why there is no leader.
func (o *Outage) IsNews(err error) bool {
	if o.told != nil && (errors.Is(o.told, app.ErrNoLeader) || !errors.Is(err, app.ErrNoLeader)) {
		return false
	}
	o.told = err
	return true
}

// permanent reports whether retrying after err is pointless.
func permanent(err error) bool {
	for _, e := range []error{app.ErrNotFound, app.ErrInvalid, app.ErrUnauthorized, api.ErrUntrusted, ErrDone} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// ErrDone ends a watch whose condition is met.
var ErrDone = errors.New("gone")

// SendTo sends v to a channel unless ctx ends first.
func SendTo[T any](ctx context.Context, to chan<- T, v T) error {
	select {
	case to <- v:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
