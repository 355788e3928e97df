package apps

import (
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/cli/tasks"
)

// runTask runs the task of a step to its end, and prints its output. It does nothing if the brain
// finds that this isn't necessary.
func (a *applyCmd) runTask(ctx context.Context, s *applyStep) error {
	t := app.Task{Name: s.App, App: s.want, TaskOptions: *s.task}
	created, err := a.brain.CreateTask(ctx, t)
	if errors.Is(err, app.ErrExists) {
		if err := a.freeName(ctx, s); err != nil {
			return err
		}
		created, err = a.brain.CreateTask(ctx, t)
	}
	if err != nil {
		return fmt.Errorf("run %s: %w", s.App, err)
	}
	if created.State == app.Completed {
		return nil
	}
	a.st.Info("Running %s: %s", s.App, s.want.Image)
	ended, err := a.follow(ctx, s.App)
	if err != nil {
		return fmt.Errorf("run %s: %w", s.App, err)
	}
	if ended.Failed {
		return &cmdutil.Failure{
			Code: cmdutil.ExitCommand, Err: fmt.Errorf("%s failed: %s", s.App, ended.Reason), Details: []string{"What comes after it was left as it is."},
			Hint: fmt.Sprintf("'%s logs %s' shows its output again; apply the files again when the problem is fixed", a.st.Program, s.App),
		}
	}
	return nil
}

// freeName waits for an earlier run of a task that hasn't ended, and removes an app that the service
// was before.
func (a *applyCmd) freeName(ctx context.Context, s *applyStep) error {
	if _, err := a.brain.Task(ctx, s.App); err == nil {
		a.st.Info("%s is running already; waiting for its end", s.App)
		_, err := a.follow(ctx, s.App)
		return err
	}
	a.st.Info("Removing the app %s, which is a task now", s.App)
	return a.brain.RemoveApp(ctx, s.App, false)
}

// follow prints the output of a task, and returns it when it has ended.
func (a *applyCmd) follow(ctx context.Context, name string) (app.Task, error) {
	f := tasks.TaskFollower{St: a.st, Brain: a.brain, Name: name, Out: cmdutil.AsJSON} // the output goes to stderr
	return f.Wait(ctx)
}

// startedTime is how long an app that others wait for may take to become ready.
const startedTime = 10 * time.Second

// A startedCondition is met when an app is ready, or when its containers have been running for a
// while. Others may then start, even if it isn't healthy.
type startedCondition struct {
	readyCondition
	since time.Time // when all containers were first seen started
}

func (c *startedCondition) check(s app.Status, now time.Time) (done bool, err error) {
	if done, err := c.readyCondition.check(s, now); done || err != nil {
		return true, nil
	}
	for _, in := range s.Instances {
		if in.IsDesired(s.App) && in.GUID == "" && in.Crashes == 0 && in.State != app.Completed {
			c.since = time.Time{}
			return false, nil
		}
	}
	if c.since.IsZero() {
		c.since = now
	}
	return now.Sub(c.since) >= startedTime, nil
}
