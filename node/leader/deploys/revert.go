package deploys

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/internal/changes"
)

// revertTimeout is how long a failed deploy waits for the former versions to be back.
const revertTimeout = 2 * time.Minute

// A before is the state of an app before a deploy.
type before struct {
	Name    string   `json:"name"`
	App     *app.App `json:"app,omitempty"`     // nil if the app didn't exist
	Running bool     `json:"running,omitempty"` // the app had a running instance
	Done    bool     `json:"done,omitempty"`    // the app had a completed instance, such as a migration
}

// remember returns apps as they are now.
func (r *Runner) remember(apps []string) (known []before) {
	for _, name := range apps {
		b := before{Name: name}
		if s, err := r.cfg.Apps.Status(name); err == nil && s.App.Image != "" {
			has := func(state app.State) bool {
				return slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.State == state })
			}
			b.App = &s.App
			b.Running = has(app.Running)
			b.Done = has(app.Completed)
		}
		known = append(known, b)
	}

	return known
}

// A reversal is the plan for reverting an app after a failed deploy.
type reversal struct {
	remove   bool   // without its volumes
	rollBack bool   // to the revision that it had
	settings bool   // restore the settings that need no new containers
	kept     string // why the app isn't reverted
}

// planReversal decides about an app that is now as given. ours says that the deploy has made its current revision.
func planReversal(b before, now app.App, ours bool) reversal {
	switch {
	case b.App == nil:
		return reversal{remove: ours}
	case !now.CreatedAt.Equal(b.App.CreatedAt):
		return reversal{}
	case now.Revision == b.App.Revision: // unchanged, or the scheduler has rolled it back
		return reversal{settings: true}
	case !ours:
		return reversal{kept: "somebody else has changed it meanwhile"}
	case !b.Running && (b.Done || !b.App.Stopped): // such as a migration, which must not run again
		return reversal{kept: "its former version wasn't running"}
	case now.WritesData() && now.PinnedImage() != b.App.PinnedImage() && !isRollingOut(now) &&
		!strings.HasPrefix(now.Image, app.ClusterImagePrefix): // such as a database, which has upgraded its files
		return reversal{kept: "its new image has run, and may have changed the data in its volumes"}
	}

	return reversal{rollBack: true, settings: true}
}

func isRollingOut(a app.App) bool { return a.Rollout != nil && a.Rollout.State == app.RolloutRunning }

// revert undoes a deploy's changes, last app first, and returns the apps that go back to another revision.
func (r *Runner) revert(rec record, out *output) (rolling []string) {
	// A revert only restores the earlier state, and must work even if the deploy's user has left.
	who := app.System()
	who.Name = rec.Actor()
	ctx := app.WithPrincipal(r.term, who)
	var stay []before
	plans := map[string]reversal{}

	// New apps go first, because they may have taken over the data of the others.
	created := slices.DeleteFunc(slices.Clone(rec.Before), func(b before) bool { return b.App != nil })
	changed := slices.DeleteFunc(slices.Clone(rec.Before), func(b before) bool { return b.App == nil })
	for _, b := range slices.Backward(slices.Concat(changed, created)) {
		s, err := r.cfg.Apps.Status(b.Name)
		if err != nil || s.App.Image == "" {
			continue
		}

		revisions, _ := r.cfg.Apps.Revisions(b.Name) // it fails if the app is gone
		plan := planReversal(b, s.App, slices.ContainsFunc(revisions, func(x app.Revision) bool {
			return x.App.Revision == s.App.Revision && x.Commit == rec.Commit
		}))
		if plan.remove {
			r.guardPredecessors(ctx, s, rec.Before, out)
			err = r.cfg.Apps.Remove(ctx, b.Name, false)
		} else if plan.rollBack {
			_, err = r.cfg.Apps.Rollback(ctx, b.Name, b.App.Revision)
		}

		switch {
		case err != nil:
			out.printf("warning: %s can't be reverted: %v", b.Name, err)
			continue
		case plan.kept != "":
			out.printf("warning: %s stays at revision %d, because %s; 'ltc rollback %s %d' goes back",
				b.Name, s.App.Revision, plan.kept, b.Name, b.App.Revision)
		case plan.remove:
			out.printf("%s was removed again.", b.Name)
		case plan.rollBack:
			out.printf("%s goes back to revision %d.", b.Name, b.App.Revision)
			rolling = append(rolling, b.Name)
		}

		if plan.settings || plan.kept != "" {
			stay = append(stay, b)
			plans[b.Name] = plan
		}
	}

	for _, b := range stay { // before the settings, because any update gives an app the newest secrets
		for _, secret := range slices.Sorted(maps.Keys(b.App.SecretVersions)) {
			name := b.App.SecretName(secret)
			if restored, err := r.cfg.RestoreSecret(ctx, name, b.App.SecretVersions[secret], rec.CreatedAt); err != nil {
				out.printf("warning: the secret %s can't be reverted: %v", name, err)
			} else if restored {
				out.printf("The secret %s has its former value again.", name)
			}
		}
	}

	// An app may have to wait for another app to release a port.
	for _, b := range slices.DeleteFunc(stay, func(b before) bool { return r.restore(ctx, b, plans[b.Name].settings) == nil }) {
		if err := r.restore(ctx, b, plans[b.Name].settings); err != nil {
			out.printf("warning: the settings of %s can't be reverted: %v", b.Name, err)
		}
	}
	return rolling
}

// guardPredecessors keeps the apps whose data a new app has taken over from starting unnoticed on data that the new app
// has changed.
func (r *Runner) guardPredecessors(ctx context.Context, next app.Status, all []before, out *output) {
	for _, b := range all {
		old, err := r.cfg.Apps.Status(b.Name)
		if err != nil || b.App == nil || b.App.Stopped || !old.App.Stopped {
			continue
		}
		data, tookOver := next.App.ConflictingData(&old.App)
		hasWorked := next.RunningCount() > 0 && !slices.ContainsFunc(next.Instances, func(in app.Instance) bool { return in.Crashes > 0 })

		switch snapshot := next.App.TakeoverSnapshot; {
		case !tookOver:
		case hasWorked && next.App.PinnedImage() == old.App.PinnedImage():
			out.printf("%s starts again.", b.Name)
		case snapshot == "":
			out.printf("warning: %s starts again, but %s may have changed %s, which has no snapshot from before", b.Name, next.App.Name, data)
		default:
			if err := r.cfg.GuardData(ctx, b.Name, snapshot, "the deploy of "+next.App.Name+" on its data has failed"); err != nil {
				out.printf("warning: %s starts again, perhaps on changed data: %v", b.Name, err)
				continue
			}
			out.printf("%s starts again unless %s has changed its volumes. If it has, %s.", b.Name, next.App.Name, app.DataChangedAdvice(b.Name))
		}
	}
}

// restore restores an app's former settings if asked to, and restarts an app that the engine stopped and didn't get to
// start again.
func (r *Runner) restore(ctx context.Context, b before, settings bool) error {
	s, err := r.cfg.Apps.Status(b.Name)
	if err != nil {
		return err
	}

	want := s.App
	want.Scale = b.App.Scale
	want.Routing = b.App.Routing
	want.Origin = b.App.Origin
	want.Follow = b.App.Follow

	want, _ = want.KeepProtections(s.App) // somebody may have set a password during the deploy
	if settings && len(appdiff.Diff(s.App, want)) > 0 {
		_, err = r.cfg.Apps.Update(ctx, want, app.RolloutOptions{}, false)
	}
	if err == nil && s.App.Stopped && !b.App.Stopped && !b.Done {
		_, err = r.cfg.Apps.SetStopped(ctx, b.Name, false)
	}
	return err
}

// awaitRollouts waits until the rollouts of apps have ended, so that the old version answers by the time a push fails.
func (r *Runner) awaitRollouts(apps []string) {
	ctx, cancel := context.WithTimeout(r.term, revertTimeout)
	defer cancel()

	for _, name := range apps {
		feed := r.cfg.Apps.Subscribe(changes.Key{Kind: changes.App, Name: name})
		for ctx.Err() == nil {
			changed := feed.Changed()
			if s, err := r.cfg.Apps.Status(name); err != nil || !isRollingOut(s.App) {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		feed.Close()
	}
}
