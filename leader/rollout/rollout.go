// Package rollout is how the leader's features wait for the rollouts that they have begun.
package rollout

import (
	"context"
	"slices"

	"lattice/app"
	"lattice/internal/changes"
)

// Apps has the current state of the apps.
type Apps interface {
	Status(name string) (app.Status, error)
	Subscribe(keys ...changes.Key) *changes.Feed
}

// A Judge reports whether the wait for an app is over, or why it has failed. The status is zero if the app doesn't exist.
type Judge func(name string, now app.Status) (isDone bool, err error)

// Await calls judge now and after each change, until it has accepted each of the named apps once. The error is the first one from judge,
// or the cause of ctx.
func Await(ctx context.Context, apps Apps, judge Judge, names ...string) error {
	var keys []changes.Key
	for _, name := range names {
		keys = append(keys, changes.Key{Kind: changes.App, Name: name})
	}
	feed := apps.Subscribe(keys...)
	defer feed.Close()

	pending := slices.Sorted(slices.Values(names))
	for {
		changed := feed.Changed()
		var err error
		pending, err = stillPending(apps, judge, pending)
		if err != nil || len(pending) == 0 {
			return err
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func stillPending(apps Apps, judge Judge, names []string) (pending []string, err error) {
	for _, name := range names {
		now, err := apps.Status(name)
		if err != nil || now.App.Image == "" { // a removed app has a status until its instances have stopped
			now = app.Status{}
		}

		isDone, err := judge(name, now)
		if err != nil {
			return nil, err
		}
		if !isDone {
			pending = append(pending, name)
		}
	}
	return pending, nil
}
