package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/compose"
)

// noTimeout is the Engine.Timeout of commands that wait as long as Docker Compose does. Half of the range leaves room for sums.
const noTimeout = time.Duration(math.MaxInt64 / 2)

// Up implements 'compose up --detach', which creates, updates and scales the services of d, and starts each stopped
// service as soon as its dependencies meet their conditions. Up returns when the processes have started, and running
// versions have been replaced. If a new version fails, the old version is kept and Up fails.
func (e *Engine) Up(ctx context.Context, d *Deployment) error {
	c, err := e.beginUp(ctx, d, false)
	if err != nil || d.options.Preview {
		return err
	}
	return c.finishUp(ctx, d)
}

// beginUp makes the preparations for the first service.
func (e *Engine) beginUp(ctx context.Context, d *Deployment, attached bool) (*convergence, error) {
	patient := *e
	patient.Timeout = noTimeout // a migration takes as long as it takes
	d.applyUpOptions(attached)
	c := newConvergence(&patient, d, false)
	if len(d.Orphans) > 0 && !d.files.Compose.isSet("COMPOSE_IGNORE_ORPHANS") {
		e.Progress.Warn("found orphan containers (%s): their services are in none of the files; --remove-orphans removes them",
			strings.Join(d.Orphans, ", "))
	}

	var orphans []app.Status
	for _, s := range d.Steps {
		if s.Action == Remove {
			orphans = append(orphans, s.have)
		}
	}

	if d.options.Preview {
		c.preview(orphans)
		return c, nil
	}

	release, err := e.beginRelease(ctx, d, app.TriggerUp)
	if err != nil {
		return nil, err
	}

	ctx = d.inRelease(ctx)
	c.release = release
	c.attached = attached
	c.isConverting = len(d.files.convertingApps()) > 0
	err = e.removeWithDrains(ctx, orphans, c.StopTimeout, false) // first, because others may need their ports
	if err == nil {
		err = c.setUp(ctx, d)
	}
	if err != nil {
		return nil, c.endUp(ctx, err)
	}
	return c, nil
}

// endUp ends the release with the result of its steps, unless it has ended, and returns the command's error.
func (c *convergence) endUp(ctx context.Context, err error) error {
	progress := c.release.progressAfter(ctx, err)
	leavesServices := errors.Is(context.Cause(ctx), client.ErrDetached) && c.isConverting
	if progress == app.ReleaseAbandoned && c.attached && !leavesServices {
		progress = app.ReleaseStopped
	}
	return c.release.end(ctx, progress, err)
}

// finishUp carries out the steps, reports their results, and ends the release.
func (c *convergence) finishUp(ctx context.Context, d *Deployment) (err error) {
	defer func() { err = c.endUp(ctx, err) }()

	if err := c.runIn(d.inRelease(ctx), c.release); err != nil {
		return err
	}
	begun, failed := c.results()
	if !c.NoStart {
		c.reportSteps(context.WithoutCancel(ctx), begun) // a container that exits at once may end ctx
	}
	if !c.NoStart && !c.attached && len(failed) == 0 {
		c.reportListeners(ctx)
	}
	return outcome(failed, len(c.services), "started")
}

// runIn is run for a release. It returns an error if ctx has ended, or somebody has cancelled the release.
func (c *convergence) runIn(ctx context.Context, r *release) error {
	return r.reservation.during(ctx, func(ctx context.Context) error {
		c.run(ctx)
		return ctx.Err()
	})
}

// preview reports what run would do.
func (c *convergence) preview(orphans []app.Status) {
	for _, s := range orphans {
		c.reportContainers(s.App, "Removed")
	}

	for _, s := range c.services {
		switch {
		case c.leaves(s.Step):
			continue
		case s.Action == Create:
			c.report(s, "Created")
		case s.recreates():
			c.report(s, "Recreated")
		}

		switch {
		case s.start && (s.Action == Create || s.recreates() || s.isIdle() || s.Want.Instances > s.have.App.Instances):
			c.report(s, "Started")
		case s.isRunning() && !s.recreates():
			c.report(s, "Running")
		}
	}
	c.Progress.Info("Dry run: nothing was changed.")
}

// isSet reports whether a variable such as COMPOSE_REMOVE_ORPHANS is turned on for the project's files.
func (p ComposeProject) isSet(name string) bool {
	return p.Files != nil && compose.IsTrue(p.Files.Env[name])
}

// Wait implements 'compose wait'. Wait blocks until the currently running containers of the named services have exited,
// calls exited for each, and returns the last exit code.
func (e *Engine) Wait(ctx context.Context, p ComposeProject, services []string, exited func(app.Instance)) (code int, err error) {
	all, _, err := e.Services(ctx, p, nil, true)
	if err != nil {
		return 0, err
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()

	type end struct {
		app.Instance
		err error
	}
	ends := make(chan end)
	n := 0
	for _, s := range all {
		for _, in := range s.Instances {
			if !slices.Contains(services, s.App.ServiceName()) || !in.IsDesired(s.App) || in.State == app.Completed || in.ID == "" {
				continue
			}
			n++
			go func() {
				last, err := e.awaitExit(ctx, in)
				ends <- end{last, err}
			}()
		}
	}
	if n == 0 {
		return 0, fail(Failed, fmt.Errorf("no containers of %s are running in the project %s", strings.Join(services, ", "), p.Name))
	}

	for range n {
		last := <-ends
		if err = cmp.Or(err, last.err); err != nil {
			stop()
			continue
		}
		code = ExitCode(last.Instance)
		exited(last.Instance)
	}
	return code, err
}

// awaitExit returns the state of an instance after the next exit, or the last known state if the instance is removed.
func (e *Engine) awaitExit(ctx context.Context, was app.Instance) (last app.Instance, err error) {
	last = was
	_, err = e.awaitStatus(ctx, was.App, noTimeout, func(s app.Status, _ time.Time) (bool, error) {
		i := slices.IndexFunc(s.Instances, func(in app.Instance) bool { return in.ID == was.ID })
		if i >= 0 {
			last = s.Instances[i]
		}
		return i < 0 || last.State == app.Completed || last.Exits > was.Exits, nil
	})
	return last, ignoreNotFound(err)
}
