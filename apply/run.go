package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
)

// Run carries out the steps of d, sets their results, and waits until the apps run. If a step fails, the brain undoes
// the whole release. ran is false if Run gave up before the first step, or ctx has ended.
//
// Unlike Up, Run keeps instance counts that the files don't set, and leaves stopped apps alone.
func (e *Engine) Run(ctx context.Context, d *Deployment) (ran bool, err error) {
	confirmed := len(d.handovers) > 0 // a predecessor stops long before it is pruned
	if confirmed {
		if err := e.confirmPrune(d.pruned()); err != nil {
			return false, err
		}
	}

	release, err := e.beginRelease(ctx, d, app.TriggerApply)
	if err != nil {
		return false, err
	}

	ctx = d.inRelease(ctx)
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
	var plain []*Step
	for i := range d.Steps {
		if s := &d.Steps[i]; s.isApp() && !s.Want.Compose && ctx.Err() == nil {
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
		if !e.NoWait && ctx.Err() == nil && e.awaitStep(ctx, s) != nil {
			failed = append(failed, s.Err)
		}
	}

	if ctx.Err() != nil {
		return false, ctx.Err()
	}

	e.reportSteps(ctx, append(begun, plain...))
	appsRun = len(failed) == 0
	if len(failed) > 0 && len(d.pruned()) > 0 {
		e.Progress.Warn("no apps were removed, because some steps failed")
	} else if err := e.prune(ctx, d.pruned(), confirmed); err != nil {
		failed = append(failed, err)
	}
	return true, outcome(failed, len(d.Steps), "applied")
}

// setUp makes the preparations for the first step.
func (c *convergence) setUp(ctx context.Context, d *Deployment) (err error) {
	err = c.checkPorts(ctx, slices.DeleteFunc(slices.Clone(d.Steps), func(s Step) bool { return c.NoStart || c.leaves(&s) }))
	if err != nil {
		return err
	}
	if err := c.recordSources(ctx, d); err != nil {
		return err
	}
	if err := c.haltOutdated(ctx); err != nil {
		return err
	}
	if err := c.provide(ctx, d); err != nil {
		return err
	}
	if _, err := c.putLogDrains(ctx, d.files, false); err != nil {
		return err
	}
	return c.stopPredecessors(ctx, d)
}

// reportSteps tells Progress the results of the steps that the brain has accepted.
func (e *Engine) reportSteps(ctx context.Context, begun []*Step) {
	for _, s := range begun {
		e.Progress.StepEnded(ctx, *s)
		e.reportPortsOfStep(ctx, s)
		for _, d := range s.Stored.UnusedVolumes(&s.have.App) { // Plan knows of all others
			if s.Stored.Name != "" && slices.Contains(s.have.App.ImplicitVolumes(), d.Mount) && volumeAt(s.Stored, d.Mount.Path) < 0 {
				e.Progress.Warn("the new image of %s leaves %s unused; its data is kept", s.App, d)
			}
		}
	}
	e.warnOfConflicts(ctx, begun)
}

// DryRun asks the brain for the effect of a step, without secrets. The result is nil if the brain has no prediction for
// the step.
func (e *Engine) DryRun(ctx context.Context, s Step) (r *app.DryRun, err error) {
	var found app.DryRun
	if s.secretOnly {
		return nil, nil // the brain would not notice that
	}

	switch s.Action {
	case Create:
		found, err = e.Brain.DryRunCreate(ctx, s.Want)
	case Update:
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
func (e *Engine) provide(ctx context.Context, d *Deployment) error {
	var changed []app.App
	for _, s := range d.Steps {
		if s.Action != Keep {
			changed = append(changed, s.Want)
		}
	}

	d.files.uploads.Warn = e.Progress.Warn
	if err := e.Upload(ctx, &d.files.uploads, changed...); err != nil {
		return err
	}

	for _, s := range d.secrets {
		if _, err := e.Brain.SetSecret(ctx, s.name, s.content, false); err != nil {
			return fmt.Errorf("set the secret %s: %w", s.name, err)
		}
		e.Progress.Info("The secret %s is set.", s.name)
	}
	return nil
}

// begin announces a step, and sends its app to the brain.
func (e *Engine) begin(ctx context.Context, s *Step) error {
	if s.Action != Keep {
		e.Progress.StepBegins(*s)
	}
	return e.send(ctx, s, app.RolloutOptions{})
}

// send creates or updates the app of a step, and sets s.Stored.
func (e *Engine) send(ctx context.Context, s *Step, o app.RolloutOptions) (err error) {
	switch s.Action {
	case Create:
		s.Stored, err = e.Brain.CreateApp(ctx, s.Want)
	case Update:
		s.Stored, err = e.update(ctx, s, o)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", s.Action, s.App, err)
	}
	return nil
}

// update sends the app of an Update, and returns the stored app.
func (e *Engine) update(ctx context.Context, s *Step, o app.RolloutOptions) (app.App, error) {
	now, err := e.Brain.App(ctx, s.App)
	if err != nil {
		return app.App{}, err
	}
	if s.newSecret { // continue with the revision that the brain has made for it
		s.Want.Revision = now.App.Revision
	}
	if s.secretOnly {
		return now.App, nil
	}

	e.rebase(s, now.App)
	return e.Brain.UpdateApp(ctx, s.Want, o, false)
}

// awaitStep waits until the app of a step runs as requested, and returns s.Err.
func (e *Engine) awaitStep(ctx context.Context, s *Step) error {
	w := waiter{Engine: e, app: s.App}
	switch {
	case s.Action == Create:
		w.createdAt = s.Stored.CreatedAt
	case s.Action == Update && s.NewRevision() && s.Stored.Rollout != nil:
		w.condition = &rolledOutCondition{revision: s.Stored.Rollout.To}
	}
	_, s.Err = w.run(ctx)
	return s.Err
}

// warnOfConflicts names the files in volumes that were kept because the apps have changed them, too.
func (e *Engine) warnOfConflicts(ctx context.Context, begun []*Step) {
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

// pruned returns the names of the apps that are removed because they are in no file any more.
func (d *Deployment) pruned() []string {
	var names []string
	for _, s := range d.Steps {
		if s.Action == Remove {
			names = append(names, s.App)
		}
	}
	return names
}

// confirmPrune returns an error if the user doesn't want the apps removed.
func (e *Engine) confirmPrune(names []string) error {
	mustAsk := len(names) > 0 && e.Ask != nil && !e.Force
	if mustAsk && !e.Ask(fmt.Sprintf("Remove %s: %s?", human.Count(len(names), "app"), strings.Join(names, ", "))) {
		return fail(Failed, errors.New("no apps were removed"))
	}
	return nil
}

// prune removes apps. It asks the user, unless that was done before.
func (e *Engine) prune(ctx context.Context, names []string, confirmed bool) error {
	if len(names) == 0 {
		return nil
	}
	if !confirmed {
		if err := e.confirmPrune(names); err != nil {
			return err
		}
	}
	if e.BeforePrune != nil {
		if err := e.BeforePrune(); err != nil {
			return err
		}
	}

	_, err := e.Remove(ctx, names, RemoveOptions{IgnoreMissing: true})
	return err
}
