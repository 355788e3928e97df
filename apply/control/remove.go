package control

import (
	"context"
	"errors"
	"fmt"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
)

// RemoveOptions configure Remove.
type RemoveOptions struct {
	Volumes       bool // also delete the apps' volumes, with all their data
	IgnoreMissing bool // an app that doesn't exist is no error
}

// Remove deletes apps and waits until their instances have stopped, continuing after a failure. The result lists the
// apps that the brain has deleted.
func Remove(ctx context.Context, e *apply.Env, names []string, o RemoveOptions) (deleted []string, err error) {
	ctx, stop := context.WithTimeout(ctx, e.WaitLimit())
	defer stop()

	var failed []error
	for _, name := range names {
		e.Progress.Info("Removing %s…", name)
		if err := e.Brain.RemoveApp(ctx, name, o.Volumes); err == nil {
			deleted = append(deleted, name)
		} else if !o.IgnoreMissing || !errors.Is(err, app.ErrNotFound) {
			failed = append(failed, fmt.Errorf("remove %s: %w", name, err))
		}
	}

	for i := 0; i < len(deleted) && !e.NoWait; i++ {
		if err := awaitGone(ctx, e, deleted[i]); err != nil {
			failed = append(failed, err)
		}
	}
	return deleted, apply.Outcome(failed, len(names), "removed")
}

// awaitGone waits until no instance of a deleted app is left. The brain reports the app
// until then.
func awaitGone(ctx context.Context, e *apply.Env, name string) error {
	left := 0
	err := client.RetryStream(ctx, func(ctx context.Context) error {
		return e.Brain.WatchApp(ctx, name, func(s app.Status) error {
			if left = len(s.Instances); left == 0 {
				return client.ErrDone
			}
			return nil
		})
	}, func(error) {})
	switch {
	case errors.Is(err, client.ErrDone), errors.Is(err, app.ErrNotFound):
		e.Progress.Success(name, "%s removed.", name)
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return apply.Fail(apply.Failed, fmt.Errorf("remove %s: %s still stopping after %v; Lattice keeps stopping them",
			name, human.Instances(left), e.WaitLimit()))
	}
	return fmt.Errorf("remove %s: %w", name, err)
}
