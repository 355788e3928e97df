package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/plan"
)

// Run carries out the steps of d, sets their results, and waits until the apps run. If a step fails, the brain undoes
// the whole release. ran is false if Run gave up before the first step, or ctx has ended.
//
// Unlike Up, Run keeps instance counts that the files don't set, and leaves stopped apps alone.
func (e *Executor) Run(ctx context.Context, d *plan.Deployment) (ran bool, err error) {
	job := newJob(d)
	job.Applying = true
	job.KeepsStopped = d.Files.IsStored()
	job.KeepsPruned = !confirmPrune(e.Env, d.Pruned())
	if job.KeepsPruned && len(d.Handovers) > 0 { // a predecessor stops long before it is pruned
		return false, errNotPruned()
	}

	c := newConvergence(e, job)
	if err := c.begin(ctx, d, app.TriggerApply); err != nil {
		return false, err
	}
	o := c.execute(ctx)
	return o.ran, o.err
}

// applySteps is the job of Run.
func (c *convergence) applySteps(ctx context.Context) (o outcome) {
	var failed []error
	err := c.release.reservation.During(ctx, func(ctx context.Context) (err error) {
		failed, err = c.runAll(ctx)
		return err
	})

	switch {
	case err != nil:
		o = outcome{progress: c.release.progressAfter(ctx, err), err: err}
	case len(failed) > 0:
		if len(c.job.removals()) > 0 {
			c.Progress.Warn("no apps were removed, because some steps failed")
		}
		err = apply.Outcome(failed, len(c.job.Steps), "applied")
		o = outcome{ran: true, progress: c.release.progressAfter(ctx, err), err: err}
	default: // the release stays, even if pruning was declined or fails
		o = outcome{ran: true, progress: c.release.progressAfter(ctx, nil), err: c.prune(ctx)}
	}

	if o.err != nil {
		c.resumePredecessors(ctx)
	}
	return o
}

// runAll carries out the steps of Compose services, and then those of other apps. It returns the errors of the steps that have failed,
// or else why it has given up.
func (c *convergence) runAll(ctx context.Context) (failed []error, err error) {
	c.startOnlyChanged(c.job.KeepsStopped)
	if err := c.setUp(ctx); err != nil {
		return nil, err
	}

	c.run(ctx)
	begun, failed := c.results()
	var plain []*plan.Step
	for i := range c.job.Steps {
		if s := &c.job.Steps[i]; s.IsApp() && !s.Want.Compose && ctx.Err() == nil {
			if s.Err = c.sendApp(ctx, s); s.Err != nil {
				failed = append(failed, s.Err)
				continue
			}
			plain = append(plain, s)
		}
	}

	for _, s := range plain {
		if !c.NoWait && ctx.Err() == nil && awaitStep(ctx, c.Env, s) != nil {
			failed = append(failed, s.Err)
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	c.reportSteps(ctx, append(begun, plain...))
	return failed, nil
}

// reportSteps tells Progress the results of the steps that the brain has accepted.
func (e *Executor) reportSteps(ctx context.Context, begun []*plan.Step) {
	for _, s := range begun {
		e.Steps.StepEnded(ctx, *s)
		reportPortsOfStep(ctx, e.Env, s)
		for _, d := range s.Stored.UnusedVolumes(&s.Have.App) { // Plan knows of all others
			if s.Stored.Name != "" && slices.Contains(s.Have.App.ImplicitVolumes(), d.Mount) && apply.VolumeAt(s.Stored, d.Mount.Path) < 0 {
				e.Progress.Warn("the new image of %s leaves %s unused; its data is kept", s.App, d)
			}
		}
	}
	warnOfConflicts(ctx, e.Env, begun)
}

// DryRun asks the brain for the effect of a step, without secrets. The result is nil if the brain has no prediction for
// the step.
func DryRun(ctx context.Context, e *apply.Env, s plan.Step) (r *app.DryRun, err error) {
	var found app.DryRun
	if s.SecretOnly {
		return nil, nil // the brain would not notice that
	}

	switch s.Action {
	case plan.Create:
		found, err = e.Brain.DryRunCreate(ctx, s.Want)
	case plan.Update:
		found, err = e.Brain.DryRunUpdate(ctx, s.Want, app.RolloutOptions{})
	default:
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", s.Action, s.App, err)
	}

	found.App = redact.HideSecrets(found.App)
	return &found, nil
}

// sendApp announces the step of an app that is no Compose service, and sends it to the brain.
func (c *convergence) sendApp(ctx context.Context, s *plan.Step) error {
	if s.Action != plan.Keep {
		c.Steps.StepBegins(*s)
	}
	if err := send(ctx, c.Env, s, app.RolloutOptions{}); err != nil {
		return err
	}
	return c.resume(ctx, s.App)
}

// send creates or updates the app of a step, and sets s.Stored.
func send(ctx context.Context, e *apply.Env, s *plan.Step, o app.RolloutOptions) (err error) {
	switch s.Action {
	case plan.Create:
		s.Stored, err = e.Brain.CreateApp(ctx, s.Want)
	case plan.Update:
		s.Stored, err = update(ctx, e, s, o)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", s.Action, s.App, err)
	}
	return nil
}

// update sends the app of an Update, and returns the stored app.
func update(ctx context.Context, e *apply.Env, s *plan.Step, o app.RolloutOptions) (app.App, error) {
	now, err := e.Brain.App(ctx, s.App)
	if err != nil {
		return app.App{}, err
	}
	if s.NewSecret { // continue with the revision that the brain has made for it
		s.Want.Revision = now.App.Revision
	}
	if s.SecretOnly {
		return now.App, nil
	}

	rebase(e, s, now.App)
	return e.Brain.UpdateApp(ctx, s.Want, o, false)
}

// awaitStep waits until the app of a step runs as requested, and returns s.Err.
func awaitStep(ctx context.Context, e *apply.Env, s *plan.Step) error {
	switch {
	case s.Action == plan.Create:
		_, s.Err = await.Started(ctx, e, s.Stored)
	case s.Action == plan.Update && s.NewRevision() && s.Stored.Rollout != nil:
		_, s.Err = await.Rollout(ctx, e, s.App, s.Stored.Rollout.To)
	default:
		_, s.Err = await.Ready(ctx, e, s.App, app.Status{})
	}
	return s.Err
}

// warnOfConflicts names the files in volumes that were kept because the apps have changed them, too.
func warnOfConflicts(ctx context.Context, e *apply.Env, begun []*plan.Step) {
	users := map[string]bool{}
	for _, s := range begun {
		if slices.ContainsFunc(s.Want.Volumes, func(v app.Volume) bool { return v.Files != "" }) {
			users[s.App] = true
		}
	}

	if len(users) == 0 {
		return
	}

	volumes, err := e.Brain.Volumes(ctx)
	if err != nil {
		e.Progress.Warn("conflicts in volumes are unknown: %v", err)
		return
	}

	for _, v := range volumes {
		if len(v.Conflicts) > 0 && slices.ContainsFunc(v.Apps, func(name string) bool { return users[name] }) {
			e.Progress.Warn("volume %s: %s; %s", v.VolumeKey, v.ConflictText(), app.ConflictAdvice)
		}
	}
}

// confirmPrune reports whether apps may be removed, and asks the user if necessary.
func confirmPrune(e *apply.Env, names []string) bool {
	mustAsk := len(names) > 0 && e.Ask != nil && !e.Force
	return !mustAsk || e.Ask(fmt.Sprintf("Remove %s: %s?", human.Count(len(names), "app"), strings.Join(names, ", ")))
}

func errNotPruned() error { return apply.Fail(apply.Failed, errors.New("no apps were removed")) }

// prune removes the apps that are in no file.
func (c *convergence) prune(ctx context.Context) error {
	var names []string
	for _, s := range c.job.removals() {
		names = append(names, s.App)
	}

	switch {
	case len(names) == 0:
		return nil
	case c.job.KeepsPruned:
		return errNotPruned()
	case c.BeforePrune != nil:
		if err := c.BeforePrune(); err != nil {
			return err
		}
	case c.commit != nil && !c.NoWait:
		if err := c.commit(); err != nil {
			return err
		}
	}

	_, err := control.Remove(ctx, c.Env, names, control.RemoveOptions{IgnoreMissing: true})
	return err
}

// PreviewLogDrains reports which log drains Run would set or remove, and returns their number.
func PreviewLogDrains(ctx context.Context, e *apply.Env, d *plan.Deployment) (int, error) {
	return control.PutLogDrains(ctx, e, d.Files, true)
}

// ProvideForCreation returns the apps of a deployment from prepare.Creation, which belong to no set. Unless dryRun is set, it uploads
// their files, and sets their secrets and log drains.
func ProvideForCreation(ctx context.Context, e *apply.Env, d *plan.Deployment, dryRun bool) (apps []app.App, err error) {
	for _, s := range d.Steps {
		s.Want.ApplySet = ""
		s.Want.DataPeers = nil
		apps = append(apps, s.Want)
	}

	if err := checkPorts(ctx, e, d.Steps); err != nil {
		return nil, err
	}
	if !dryRun {
		if err := upload(ctx, e, d, apps); err != nil {
			return nil, err
		}
		if err := setSecrets(ctx, e, d.Secrets); err != nil {
			return nil, err
		}
	}
	if len(d.Files.LogDrains) == 0 {
		return apps, nil
	}
	_, err = control.PutLogDrains(ctx, e, d.Files, dryRun)
	return apps, err
}
