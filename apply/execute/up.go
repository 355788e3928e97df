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
	return c.execute(ctx).err
}

// beginUp returns the convergence of d. Unless it fails or d is a preview, the caller must call execute.
func (e *Executor) beginUp(ctx context.Context, d *plan.Deployment, attached bool) (*convergence, error) {
	d.ApplyUpOptions(attached)
	job := newJob(d)
	job.Attached = attached
	c := newConvergence(e.withTimeout(await.NoTimeout), job) // a migration takes as long as it takes
	if len(d.Orphans) > 0 && !d.Files.Compose.IsSet("COMPOSE_IGNORE_ORPHANS") {
		e.Progress.Warn("found orphan containers (%s): their services are in none of the files; --remove-orphans removes them",
			strings.Join(d.Orphans, ", "))
	}

	if d.Options.Preview {
		c.preview()
		return c, nil
	}
	return c, c.begin(ctx, d, app.TriggerUp)
}

// up is the job of Up.
func (c *convergence) up(ctx context.Context) (o outcome) {
	o.err = c.release.reservation.During(ctx, func(ctx context.Context) error {
		if err := c.setUpServices(ctx); err != nil {
			return err
		}
		o.ran = true
		return c.startServices(ctx)
	})

	o.progress = c.release.progressAfter(ctx, o.err)
	needsUndo := len(c.job.Conversions) > 0 && (!o.ran || errors.Is(context.Cause(ctx), client.ErrDetached)) // which starts the services
	if o.progress == app.ReportedAbandoned && c.job.Attached && !needsUndo {
		o.progress = app.ReportedStopped
	}
	return o
}

// setUpServices is setUp after the removal of the orphans, whose ports others may need.
func (c *convergence) setUpServices(ctx context.Context) error {
	var orphans []app.Status
	for _, s := range c.job.removals() {
		orphans = append(orphans, s.Have)
	}

	if err := control.RemoveWithDrains(ctx, c.Env, orphans, c.StopTimeout, false); err != nil {
		return err
	}
	return c.setUp(ctx)
}

// startServices carries out the steps, and reports their results.
func (c *convergence) startServices(ctx context.Context) error {
	c.run(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}

	begun, failed := c.results()
	if !c.NoStart {
		c.reportSteps(context.WithoutCancel(ctx), begun) // a container that exits at once may end ctx
	}
	if !c.NoStart && !c.job.Attached && len(failed) == 0 {
		c.reportListeners(ctx)
	}
	return apply.Outcome(failed, len(c.services), "started")
}

// preview reports what run would do.
func (c *convergence) preview() {
	for _, s := range c.job.removals() {
		c.ReportContainers(s.Have.App, "Removed")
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
