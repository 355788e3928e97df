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
	"lattice/apply/source"
)

// Run carries out the steps of d, sets their results, and waits until the apps run. If a step fails, the brain undoes
// the whole release. ran is false if Run gave up before the first step, or ctx has ended.
//
// Unlike Up, Run keeps instance counts that the files don't set, and leaves stopped apps alone.
func (e *Executor) Run(ctx context.Context, d *plan.Deployment) (ran bool, err error) {
	confirmed := len(d.Handovers) > 0 // a predecessor stops long before it is pruned
	if confirmed {
		if err := confirmPrune(e.Env, d.Pruned()); err != nil {
			return false, err
		}
	}

	release, err := e.beginRelease(ctx, d, app.TriggerApply)
	if err != nil {
		return false, err
	}

	ctx = inRelease(ctx, d)
	c := newConvergence(e, d, true)
	var appsRun bool // then the release stays, even if pruning is declined or fails
	defer func() {
		if err != nil {
			c.resumePredecessors(ctx)
		}
		progress := release.progressAfter(ctx, err)
		if appsRun {
			progress = release.progressAfter(ctx, nil)
		}
		err = release.end(ctx, progress, err)
	}()

	if err := c.setUp(ctx, d); err != nil {
		return false, err
	}

	if err := c.runIn(ctx, release); err != nil {
		return false, err
	}
	begun, failed := c.results()
	var plain []*plan.Step
	for i := range d.Steps {
		if s := &d.Steps[i]; s.IsApp() && !s.Want.Compose && ctx.Err() == nil {
			s.Err = e.begin(ctx, s)
			if s.Err == nil {
				s.Err = c.resume(ctx, s.App)
			}
			if s.Err != nil {
				failed = append(failed, s.Err)
				continue
			}
			plain = append(plain, s)
		}
	}

	for _, s := range plain {
		if !e.NoWait && ctx.Err() == nil && awaitStep(ctx, e.Env, s) != nil {
			failed = append(failed, s.Err)
		}
	}

	if ctx.Err() != nil {
		return false, ctx.Err()
	}

	e.reportSteps(ctx, append(begun, plain...))
	appsRun = len(failed) == 0
	if len(failed) > 0 && len(d.Pruned()) > 0 {
		e.Progress.Warn("no apps were removed, because some steps failed")
	} else if err := e.prune(ctx, d.Pruned(), confirmed); err != nil {
		failed = append(failed, err)
	}
	return true, apply.Outcome(failed, len(d.Steps), "applied")
}

// setUp makes the preparations for the first step.
func (c *convergence) setUp(ctx context.Context, d *plan.Deployment) (err error) {
	err = checkPorts(ctx, c.Env, slices.DeleteFunc(slices.Clone(d.Steps), func(s plan.Step) bool { return c.NoStart || c.leaves(&s) }))
	if err != nil {
		return err
	}
	if err := c.recordSources(ctx, d); err != nil {
		return err
	}
	if err := c.haltOutdated(ctx); err != nil {
		return err
	}
	if err := provide(ctx, c.Env, d); err != nil {
		return err
	}
	if _, err := control.PutLogDrains(ctx, c.Env, d.Files, false); err != nil {
		return err
	}
	return c.stopPredecessors(ctx, d)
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

// provide uploads the files and sets the secrets that the steps need.
func provide(ctx context.Context, e *apply.Env, d *plan.Deployment) error {
	var changed []app.App
	for _, s := range d.Steps {
		if s.Action != plan.Keep {
			changed = append(changed, s.Want)
		}
	}

	d.Files.Uploads.Warn = e.Progress.Warn
	if err := source.Upload(ctx, e, &d.Files.Uploads, changed...); err != nil {
		return err
	}

	for _, s := range d.Secrets {
		if _, err := e.Brain.SetSecret(ctx, s.Name, s.Content, false); err != nil {
			return fmt.Errorf("set the secret %s: %w", s.Name, err)
		}
		e.Progress.Info("The secret %s is set.", s.Name)
	}
	return nil
}

// begin announces a step, and sends its app to the brain.
func (e *Executor) begin(ctx context.Context, s *plan.Step) error {
	if s.Action != plan.Keep {
		e.Steps.StepBegins(*s)
	}
	return send(ctx, e.Env, s, app.RolloutOptions{})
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

// confirmPrune returns an error if the user doesn't want the apps removed.
func confirmPrune(e *apply.Env, names []string) error {
	mustAsk := len(names) > 0 && e.Ask != nil && !e.Force
	if mustAsk && !e.Ask(fmt.Sprintf("Remove %s: %s?", human.Count(len(names), "app"), strings.Join(names, ", "))) {
		return apply.Fail(apply.Failed, errors.New("no apps were removed"))
	}
	return nil
}

// prune removes apps. It asks the user, unless that was done before.
func (e *Executor) prune(ctx context.Context, names []string, confirmed bool) error {
	if len(names) == 0 {
		return nil
	}
	if !confirmed {
		if err := confirmPrune(e.Env, names); err != nil {
			return err
		}
	}
	if e.BeforePrune != nil {
		if err := e.BeforePrune(); err != nil {
			return err
		}
	}

	_, err := control.Remove(ctx, e.Env, names, control.RemoveOptions{IgnoreMissing: true})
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
		if err := provide(ctx, e, d); err != nil {
			return nil, err
		}
	}
	if len(d.Files.LogDrains) == 0 {
		return apps, nil
	}
	_, err = control.PutLogDrains(ctx, e, d.Files, dryRun)
	return apps, err
}
