package execute

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/directories"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// A Job is what remains of a plan once its files are uploaded and its questions are answered. It needs nothing but the API, so the
// leader can carry it out.
type Job struct {
	Steps []plan.Step `json:"-"` // shared with the Deployment, which therefore sees their results; see sentJob

	Conversions []directories.Conversion
	Secrets     []source.SecretContent
	LogDrains   control.LogDrainChanges
	Handovers   []plan.Handover
	Options     plan.UpOptions

	Applying     bool // it is for Executor.Run, rather than for Executor.Up
	Attached     bool // Up runs in the foreground
	KeepsStopped bool // Run leaves changed services stopped, too
	KeepsPruned  bool // the user has refused to let Run remove apps
}

// An outcome says how a Job has ended.
type outcome struct {
	ran      bool // the first step has begun, and for Run the job wasn't interrupted
	progress app.ReleaseProgress
	err      error
}

// newJob returns the job of d, which still lacks its log drains; see provideInput.
func newJob(d *plan.Deployment) Job {
	return Job{
		Steps:       d.Steps,
		Conversions: d.Layout.Conversions,
		Secrets:     d.Secrets,
		Handovers:   d.Handovers,
		Options:     d.Options.UpOptions,
	}
}

// removals returns the steps that remove an app.
func (j *Job) removals() []plan.Step {
	return slices.DeleteFunc(slices.Clone(j.Steps), plan.Step.IsApp)
}

// begin begins the release of d, and provides all that the job needs from this machine. Unless it fails, the caller must call execute.
func (c *convergence) begin(ctx context.Context, d *plan.Deployment, trigger app.ReleaseTrigger) (err error) {
	if c.release, err = c.beginRelease(ctx, d, trigger); err != nil {
		return err
	}

	provide := func(ctx context.Context) error { return c.provideInput(ctx, d) }
	if err := c.release.reservation.During(app.WithReleaseKey(ctx, d.ReleaseKey), provide); err != nil {
		return c.release.end(ctx, c.release.progressAfter(ctx, err), err)
	}
	return nil
}

// provideInput uploads the files that the steps need, and completes the job.
func (c *convergence) provideInput(ctx context.Context, d *plan.Deployment) (err error) {
	var sent []app.App
	for _, s := range d.Steps {
		if s.Action != plan.Keep || c.hasNewSource(s) { // a restored brain lacks the files of the apps that it has adopted
			sent = append(sent, s.Want)
		}
	}
	if err := upload(ctx, c.Env, d, sent); err != nil {
		return err
	}

	c.job.LogDrains, err = control.PlanLogDrains(ctx, c.Env, d.Files)
	return err
}

// execute has the job carried out, and ends its release. The leader does the work of a command that makes a release.
func (c *convergence) execute(ctx context.Context) outcome {
	defer c.endOrdering()

	if len(c.release.ids) > 0 {
		if o, isDelegated := c.delegate(ctx); isDelegated {
			return o
		}
	}

	o := c.carryOut(app.WithReleaseKey(ctx, c.release.key))
	o.err = c.release.end(ctx, o.progress, o.err)
	return o
}

// carryOut makes the changes of the job.
func (c *convergence) carryOut(ctx context.Context) outcome {
	if err := c.release.reservation.During(ctx, c.convertDirectories); err != nil {
		return outcome{progress: c.release.progressAfter(ctx, err), err: err}
	}
	if c.job.Applying {
		return c.applySteps(ctx)
	}
	return c.up(ctx)
}

// convertDirectories carries out the conversions, and leaves their apps stopped. It may be interrupted and repeated at any point. If the
// release fails, the brain starts the apps again.
func (c *convergence) convertDirectories(ctx context.Context) error {
	users := directories.ConvertingApps(c.job.Conversions)
	for i := range slices.Backward(c.job.Steps) {
		s := &c.job.Steps[i]
		if !slices.Contains(users, s.App) {
			continue
		}

		c.Progress.Info("Stopping %s", s.App)
		if err := c.stopAndWait(ctx, s); apply.IgnoreNotFound(err) != nil {
			return fmt.Errorf("stop %s: %w", s.App, err)
		}
	}

	return directories.Convert(ctx, c.Env, c.job.Conversions)
}

// stopAndWait stops the app of a step, and updates s.Have.
func (c *convergence) stopAndWait(ctx context.Context, s *plan.Step) (err error) {
	if _, err := c.Brain.SetStopped(ctx, s.App, true); err != nil {
		return err
	}
	s.Have, err = await.Stopped(ctx, c.Env, s.App)
	return err
}

// setUp makes the preparations for the first step.
func (c *convergence) setUp(ctx context.Context) error {
	needsNoPort := func(s plan.Step) bool { return c.NoStart || c.leaves(&s) || (!s.IsApp() && c.job.KeepsPruned) }
	if err := checkPorts(ctx, c.Env, slices.DeleteFunc(slices.Clone(c.job.Steps), needsNoPort)); err != nil {
		return err
	}
	if err := c.recordSources(ctx); err != nil {
		return err
	}
	if err := c.haltOutdated(ctx); err != nil {
		return err
	}
	if err := setSecrets(ctx, c.Env, c.job.Secrets); err != nil {
		return err
	}
	if _, err := c.job.LogDrains.Apply(ctx, c.Env, false); err != nil {
		return err
	}
	return c.stopPredecessors(ctx)
}

// upload uploads the files of some apps of d.
func upload(ctx context.Context, e *apply.Env, d *plan.Deployment, apps []app.App) error {
	d.Files.Uploads.Warn = e.Progress.Warn
	return source.Upload(ctx, e, &d.Files.Uploads, apps...)
}

func setSecrets(ctx context.Context, e *apply.Env, secrets []source.SecretContent) error {
	for _, s := range secrets {
		if _, err := e.Brain.SetSecret(ctx, s.Name, s.Content, false); err != nil {
			return fmt.Errorf("set the secret %s: %w", s.Name, err)
		}
		e.Progress.Info("The secret %s is set.", s.Name)
	}
	return nil
}
