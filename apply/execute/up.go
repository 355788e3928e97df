package execute

import (
	"context"
	"errors"
	"strings"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/plan"
)

// Up implements 'compose up --detach', which creates, updates and scales the services of d, and starts each stopped
// service as soon as its dependencies meet their conditions. Up returns when the processes have started, and running
// versions have been replaced. If a new version fails, the old version is kept and Up fails.
func (e *Executor) Up(ctx context.Context, d *plan.Deployment) error {
	c, err := e.beginUp(ctx, d, false)
	if err != nil || d.Options.Preview {
		return err
	}
	return c.finishUp(ctx, d)
}

// beginUp makes the preparations for the first service.
func (e *Executor) beginUp(ctx context.Context, d *plan.Deployment, attached bool) (*convergence, error) {
	patient := e.withTimeout(await.NoTimeout) // a migration takes as long as it takes
	d.ApplyUpOptions(attached)
	c := newConvergence(patient, d, false)
	if len(d.Orphans) > 0 && !d.Files.Compose.IsSet("COMPOSE_IGNORE_ORPHANS") {
		e.Progress.Warn("found orphan containers (%s): their services are in none of the files; --remove-orphans removes them",
			strings.Join(d.Orphans, ", "))
	}

	var orphans []app.Status
	for _, s := range d.Steps {
		if s.Action == plan.Remove {
			orphans = append(orphans, s.Have)
		}
	}

	if d.Options.Preview {
		c.preview(orphans)
		return c, nil
	}

	release, err := e.beginRelease(ctx, d, app.TriggerUp)
	if err != nil {
		return nil, err
	}

	ctx = inRelease(ctx, d)
	c.release = release
	c.attached = attached
	c.isConverting = len(d.Layout.ConvertingApps()) > 0
	if err := control.RemoveWithDrains(ctx, e.Env, orphans, c.StopTimeout, false); err != nil { // first, because others may need their ports
		return nil, c.endUp(ctx, err)
	}
	if err := c.setUp(ctx, d); err != nil {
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
func (c *convergence) finishUp(ctx context.Context, d *plan.Deployment) (err error) {
	defer func() { err = c.endUp(ctx, err) }()

	if err := c.runIn(inRelease(ctx, d), c.release); err != nil {
		return err
	}
	begun, failed := c.results()
	if !c.NoStart {
		c.reportSteps(context.WithoutCancel(ctx), begun) // a container that exits at once may end ctx
	}
	if !c.NoStart && !c.attached && len(failed) == 0 {
		c.reportListeners(ctx)
	}
	return apply.Outcome(failed, len(c.services), "started")
}

// runIn is run for a release. It returns an error if ctx has ended, or somebody has cancelled the release.
func (c *convergence) runIn(ctx context.Context, r *release) error {
	return r.reservation.During(ctx, func(ctx context.Context) error {
		c.run(ctx)
		return ctx.Err()
	})
}

// preview reports what run would do.
func (c *convergence) preview(orphans []app.Status) {
	for _, s := range orphans {
		c.ReportContainers(s.App, "Removed")
	}

	for _, s := range c.services {
		switch {
		case c.leaves(s.Step):
			continue
		case s.Action == plan.Create:
			c.report(s, "Created")
		case s.Recreates():
			c.report(s, "Recreated")
		}

		switch {
		case s.start && (s.Action == plan.Create || s.Recreates() || s.IsIdle() || s.Want.Instances > s.Have.App.Instances):
			c.report(s, "Started")
		case s.IsRunning() && !s.Recreates():
			c.report(s, "Running")
		}
	}
	c.Progress.Info("Dry run: nothing was changed.")
}
