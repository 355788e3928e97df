package deploys

import (
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
)

// rebase returns target with the changes that lead from base to now, which are somebody else's. Their Spec counts as a
// whole: a mixture of two has never run, and nobody's rights were checked for it.
func rebase(target, base, now app.App) app.App {
	running := target
	if !now.Spec.Equal(base.Spec) {
		running = now
	}

	a := merge.Apps(base, target, now)
	a.Spec = running.Spec
	a.Declared = a.DeclaredAt(running)
	a.AppStatus = target.AppStatus
	a.Revision = running.Revision
	return a
}

// A reversal is the plan for an app of a failed release.
type reversal struct {
	entry
	now *app.App // nil if it doesn't exist

	remove   bool   // without its volumes
	recreate bool   // the release has removed it
	rollBack bool   // to the Spec that it had
	settings bool   // restore the settings that need no new containers
	retire   bool   // it's a job, which is stopped before it goes back
	start    bool   // the release has stopped it
	kept     string // why the app stays at its new revision

	isRunningJob bool // it only goes back when it has ended
	isSuccessor  bool // it's new, and stays because it may be all that is left of an app that can't be recreated
}

// planReversal decides about one app, without regard to the others.
func planReversal(e entry, now *app.App, isLocal, isIdleJob bool) reversal {
	p := reversal{entry: e, now: now}
	before := e.Before.App
	written := e.written(state{App: now}).App

	switch {
	case written == nil:
		p.recreate = now == nil && ((e.Before.Running && !before.WritesData()) || isIdleJob)
		p.retire = p.recreate && isIdleJob
		return p
	case now == nil, !now.CreatedAt.Equal(written.CreatedAt):
		return p
	case before == nil:
		p.remove = now.Spec.Equal(written.Spec)
		return p
	}

	wasResting := before.Stopped && !e.Before.Done && !isLocal
	p.start = now.Stopped && written.Stopped && !before.Stopped && !e.Before.Done

	switch {
	case now.Spec.Equal(before.Spec), written.Spec.Equal(before.Spec): // the scheduler has rolled it back, or only settings have changed
		p.settings = true
	case !now.Spec.Equal(written.Spec):
		p.kept = "somebody else changed it in the meantime"
	case isIdleJob:
		p.retire = true
		p.rollBack = true
		p.settings = true
	case !e.Before.Running && !wasResting: // its former version must not start
		p.kept = "its former version wasn't running"
	case e.Before.Failing && isLocal: // the user is repairing it
		p.kept = "its former version was failing, too"
	case now.WritesData() && mayHaveUpgraded(*now, *before) && !isRollingOut(*now): // such as a database, which has upgraded its files
		p.kept = "its new image has run, and may have changed the data in its volumes"
	default:
		p.rollBack = true
		p.settings = true
	}
	return p
}

func isRollingOut(a app.App) bool { return a.Rollout != nil && a.Rollout.State == app.RolloutRunning }

// planUndo decides about the apps of a failed release, last app first. appNow returns nil for an app that doesn't exist.
// jobs is a result of jobsOf. allows may be nil, which allows everything.
func planUndo(
	j journal, appNow func(name string) *app.App, jobs map[string]bool, isLocal bool, allows func(now, earlier app.App) bool,
) []reversal {
	var plans []reversal
	var goesBack, hasLostApp, hasStoppedWriter bool
	for _, e := range slices.Backward(j.apps()) {
		isRunning, isJob := jobs[e.Name]
		isIdleJob := isJob && !isRunning
		p := planReversal(e, appNow(e.Name), isLocal, isIdleJob)
		p.isRunningJob = isRunning && !p.settings
		if p.now == nil && e.Before.Running && e.written(state{}).App == nil && hasOwnData(*e.Before.App, j, appNow) {
			p.recreate = true
		}
		switch {
		case allows == nil:
		case p.recreate:
			p.recreate = allows(app.App{}, *e.Before.App)
		case p.rollBack && !allows(*p.now, *e.Before.App):
			p.rollBack = false
			p.settings = false
			p.retire = false
			p.kept = "only an admin may give it its former access to the host"
		}
		plans = append(plans, p)

		written := e.written(state{App: p.now}).App
		goesBack = goesBack || p.recreate || (isIdleJob && p.remove) || (p.settings && !written.Spec.Equal(e.Before.App.Spec))
		hasLostApp = hasLostApp || (e.Before.Running && written == nil && !p.recreate)
		hasStoppedWriter = hasStoppedWriter || (e.Before.Running && written != nil && written.Stopped && e.Before.App.WritesData())
	}

	// A new app may be all that is left of a renamed one. And as with Docker, a local command leaves its new containers
	// to be looked at, unless they would run beside the old version of another service. A job would run again, so it never stays.
	keepsNewApps := hasLostApp || (isLocal && (!goesBack || hasStoppedWriter))
	for i := range plans {
		p := &plans[i]
		isRunning, isJob := jobs[p.Name]
		stays := keepsNewApps && (!isJob || isRunning)
		p.isSuccessor = p.remove && hasLostApp && !isJob
		p.remove = p.remove && !stays

		mayHaveItsData := func(other reversal) bool { return other.Name != p.Name && other.now != nil && other.now.WritesData() }
		if isLocal && p.start { // the client knows its handovers, and has started what is safe to start
			p.start = p.Before.Running && !(p.now.WritesData() && slices.ContainsFunc(plans, mayHaveItsData))
		}
	}
	return plans
}

// mayHaveUpgraded reports whether the image of next may have made data unreadable for an earlier app, as a database's newer version does.
func mayHaveUpgraded(next, earlier app.App) bool {
	return next.PinnedImage() != earlier.PinnedImage() && !strings.HasPrefix(next.Image, app.ClusterImagePrefix)
}

// hasOwnData reports whether a removed app could use its data again: no volume of it was detached, and the app that has taken the data
// over, if any, is a new one that can't have upgraded it.
func hasOwnData(removed app.App, j journal, appNow func(name string) *app.App) bool {
	isAnonymous := func(d app.Data) bool { return d.Kind == app.DataVolume && d.Volume.IsAnonymous() }
	hasTakenOver := func(e entry) bool {
		other := appNow(e.Name)
		if other == nil || e.written(state{App: other}).App == nil {
			return false
		}
		_, shares := other.CommonData(&removed)
		if before := e.Before.App; shares && before != nil {
			_, sharedBefore := before.CommonData(&removed)
			return !sharedBefore
		}
		isAsWritten := other.Spec.Equal(e.written(state{App: other}).App.Spec) // otherwise it stays
		return shares && (mayHaveUpgraded(*other, removed) || !isAsWritten)
	}
	isDetached := removed.DetachesVolumes() && slices.ContainsFunc(removed.WrittenData(0), isAnonymous)
	return !isDetached && !slices.ContainsFunc(j.apps(), hasTakenOver)
}

// want returns an app that is now as given after the reversal.
func (p reversal) want(now app.App) app.App {
	before := *p.Before.App
	written := *p.written(state{App: p.now}).App
	if !p.settings {
		if now.AppliedFrom == written.AppliedFrom { // the project still comes from where it did
			now.AppliedFrom = before.AppliedFrom
			now.Origin.Files = before.Origin.Files
		}
		return now
	}

	return rebase(before, written, now)
}

// isComplete reports whether the brain has got all that a release had to say about the apps that it has planned.
func (j journal) isComplete(rec record) bool {
	for _, name := range rec.Planned {
		i := j.index(subject{ofApp, name})
		if i < 0 || j[i].After == nil || j[i].After.App == nil {
			return false
		}

		before := j[i].Before.App
		after := j[i].After.App
		_, isConverting := rec.Converting[name] // it was stopped outside of the journal
		waitsForStart := after.Stopped && (before == nil || !before.Stopped || isConverting)
		isUnchanged := before != nil && before.Revision == after.Revision && len(appdiff.Diff(*before, *after)) == 0
		if waitsForStart || isUnchanged {
			return false
		}
	}
	return true
}
