package databases

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/apply/database"
	"lattice/internal/changes"
	"lattice/operations"
)

// A trial is a task with the new version, beside the old one. It gets the schema while apps still use the database, and then lends
// its programs to the dump.
type trial struct {
	args []string         // what the new version needs for a load
	tool *database.Server // nil: the old version makes the dump
}

// roomLimit is how long a trial waits for a cell.
const roomLimit = 30 * time.Second

var errNoRoom = errors.New("there is no room for a second server")

// tryVersion returns an error unless the version to accepts the schema of a service. The caller has to remove the task.
func (m *Manager) tryVersion(ctx context.Context, s service, to version, task string, step func(string)) (trial, error) {
	t := trial{}
	if !s.template.HasSchema {
		return t, nil
	}

	ready, err := m.cfg.Sessions.FindInstance(s.status.App.Name, app.NoIndex)
	if err != nil {
		return t, err
	}
	old := m.serverIn(s.status.App, s.template, ready)
	if t.args, err = old.StartArgs(ctx); err != nil {
		return t, fmt.Errorf("read the settings: %w", err)
	}

	step("Trying the schema in " + to.Image)
	a := serving(s.template, s.status.App, to, &change{Args: slices.Concat(s.status.App.Args, s.template.LocalOnly, t.args)})
	server, err := m.startTrial(ctx, s.template, a, task)
	if errors.Is(err, errNoRoom) {
		step(fmt.Sprintf("Going on without that, and with the old version's tool, because %v", err))
		return t, m.removeTrial(ctx, task)
	}
	if err != nil {
		return t, err
	}

	if s.template.CanDump(to.Major, s.Versions[0].Major) {
		t.tool = server
	}
	if err := old.TrySchema(ctx, server, t.tool); err != nil {
		return t, fmt.Errorf("try the schema in %s: %w", to.Image, err)
	}
	return t, nil
}

// startTrial runs the server of a in a task.
func (m *Manager) startTrial(ctx context.Context, t *database.Template, a app.App, name string) (*database.Server, error) {
	command := a.Command
	if len(command) == 0 {
		config, err := m.cfg.Images.ConfigOf(ctx, a)
		if err != nil {
			return nil, err
		}
		command = config.Entrypoint
	}

	task := database.TrialTask(name, a, slices.Concat(command, a.Args)).For(app.PrincipalFromContext(ctx))
	if err := task.Validate(); err != nil {
		return nil, err
	}
	feed := m.cfg.Scheduler.Subscribe(changes.Key{Kind: changes.Task, Name: name})
	defer feed.Close()
	if _, err := m.cfg.Scheduler.CreateTask(ctx, task); err != nil {
		return nil, fmt.Errorf("%w (%v)", errNoRoom, err)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, startLimit, fmt.Errorf("%s didn't start within %v", a.Image, startLimit))
	defer cancel()
	noRoomAt := time.Now().Add(roomLimit)
	for {
		changed := feed.Changed()
		now, err := m.cfg.Scheduler.Task(name)
		switch {
		case err != nil:
			return nil, err
		case now.State == app.Completed:
			return nil, fmt.Errorf("%s didn't start: %s", a.Image, now.Reason)
		case now.Instance != nil && now.Instance.State == app.Running:
			return m.serverIn(task.App, t, *now.Instance), nil
		case now.State == app.Pending && !time.Now().Before(noRoomAt):
			return nil, fmt.Errorf("%w (%s)", errNoRoom, now.Reason)
		}

		select {
		case <-changed:
		case <-time.After(roomLimit):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// removeTrial removes a task, if it exists.
func (m *Manager) removeTrial(ctx context.Context, name string) error {
	if err := m.cfg.Scheduler.DeleteTask(operations.ForUndo(ctx), name); !errors.Is(err, app.ErrNotFound) {
		return err
	}
	return nil
}
