package apply

import (
	"context"
	"errors"
	"fmt"

	"lattice/app"
)

// runTask runs the task of a step to its end, and prints its output. It does nothing if the brain
// finds that this isn't necessary.
func (e *Engine) runTask(ctx context.Context, s *Step) error {
	t := app.Task{Name: s.App, App: s.Want, TaskOptions: *s.Task}
	created, err := e.Brain.CreateTask(ctx, t)
	if errors.Is(err, app.ErrExists) {
		if err := e.freeName(ctx, s); err != nil {
			return err
		}
		created, err = e.Brain.CreateTask(ctx, t)
	}
	if err != nil {
		return fmt.Errorf("run %s: %w", s.App, err)
	}
	if created.State == app.Completed {
		return nil
	}
	e.Progress.Info("Running %s: %s", s.App, s.Want.Image)
	ended, err := e.FollowTask(ctx, s.App)
	if err != nil {
		return fmt.Errorf("run %s: %w", s.App, err)
	}
	if ended.Failed {
		return &Failure{
			Kind: Failed, Err: fmt.Errorf("%s failed: %s", s.App, ended.Reason),
			Details: []string{"What comes after it was left as it is."},
			Hint:    fmt.Sprintf("'%s logs %s' shows its output again; apply the files again when the problem is fixed", e.program(), s.App),
		}
	}
	return nil
}

// freeName waits for an earlier run of a task that hasn't ended, and removes an app that the service
// was before.
func (e *Engine) freeName(ctx context.Context, s *Step) error {
	if _, err := e.Brain.Task(ctx, s.App); err == nil {
		e.Progress.Info("%s is running already; waiting for its end", s.App)
		_, err := e.FollowTask(ctx, s.App)
		return err
	}
	e.Progress.Info("Removing the app %s, which is a task now", s.App)
	return e.Brain.RemoveApp(ctx, s.App, false)
}
