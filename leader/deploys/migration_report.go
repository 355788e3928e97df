package deploys

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// A release that fails or is cancelled takes its apps back, but not what its migrations have done. This file says which of them have run,
// and how to get the data back.

// noteHook records that the release of ctx, if any, runs a pre_start hook in the one-off container a.
func (r *Runner) noteHook(ctx context.Context, a app.App) {
	_, l, isLive := r.find(app.ReleaseID(ctx, app.ProjectOf(a.Name)))
	if !isLive {
		return
	}

	l.edit(func(rec *record) {
		if service := a.ServiceName(); !slices.Contains(rec.Hooks, service) {
			rec.Hooks = append(slices.Clone(rec.Hooks), service)
		}
	})
	if err := r.saveLive(l); err != nil && r.term.Err() == nil {
		r.cfg.Log.Warn("can't record a hook of a release", "app", a.Name, "err", err)
	}
}

// interruptedError returns the error of a release that has lost its brain. Whoever was following it may miss what the next brain prints.
func interruptedError(id string) error {
	return fmt.Errorf("%w: 'ltc release show %s' says whether a migration has run, and how to go back", errInterrupted, id)
}

// reportMigrations names the jobs and hooks that a release has run, and reports whether there were any. It must be called before the
// jobs go back.
func (r *Runner) reportMigrations(l *runningRelease, j journal) (hasMigrated bool) {
	rec := l.record()
	for _, e := range j.apps() {
		s, err := r.cfg.Apps.Status(e.Name)
		if err != nil || !r.isJob(rec, e) {
			continue
		}

		deed := describeRun(s, e, rec)
		if deed == "" && l.lacksReports {
			deed = "may have run"
		}
		if deed != "" {
			l.printf("warning: %s %s, and what it has done to the data stays", e.Name, deed)
			hasMigrated = true
		}
	}

	for _, service := range rec.Hooks {
		l.printf("warning: a pre_start hook of %s has run, and what it has done to the data stays", service)
	}
	return hasMigrated || len(rec.Hooks) > 0
}

// describeRun says how far the job with the status s has got in a release, or returns "" if the release hasn't started it.
func describeRun(s app.Status, e entry, rec record) string {
	isNewVersion := e.Before.App == nil || e.Before.App.Revision != s.App.Revision
	for _, in := range s.Instances {
		isOfRelease := in.Revision == s.App.Revision && (isNewVersion || in.Since.After(rec.CreatedAt))
		switch {
		case !isOfRelease:
		case in.Succeeded():
			return "had completed"
		case in.HasProcess():
			return "has begun to run"
		case in.Exits > 0:
			return "has run without completing"
		}
	}
	return ""
}

// adviseOnData tells the user of a release that hasn't succeeded about the data that is only restored on request.
func (r *Runner) adviseOnData(l *runningRelease, hasMigrated bool) {
	rec := l.record()
	if rec.RestoredData {
		l.printf("warning: the data stays rolled back: 'ltc volume kept --project %s' lists what was replaced", rec.Project)
	}

	// A first release without a snapshot has nothing to go back to.
	if rec.Snapshot.Name == "" && r.current(rec.Project, rec.Name).ID == "" {
		return
	}

	// An app can also migrate its database when it starts.
	mayHaveChangedData := slices.ContainsFunc(rec.Apps, func(name string) bool { return mayHaveMigrated(r.appNow(name), rec) })
	if hasMigrated || (rec.Snapshot.Name != "" && mayHaveChangedData) {
		l.printf("A migration isn't undone. %s", r.wayBack(rec))
	}
}

// wayBack says how to get the data from before a release that is about to end without success. It only names a rollback whose data it
// has planned, because a command that is refused is no advice.
func (r *Runner) wayBack(rec record) string {
	if rec.Snapshot.Name == "" {
		return "This release has no snapshot of the data, so undo it by hand, or restore a backup: 'ltc volume backups' lists them."
	}

	p, err := r.planWayBack(rec)
	when := ""
	if slices.ContainsFunc(rec.Migrations, func(name string) bool { return r.read("", subject{ofApp, name}).Running }) {
		when = "Once it has ended, "
	}
	if err == nil {
		return fmt.Sprintf("%s'ltc rollback --project %s %d --restore-data' restores the data from before release %d, "+
			"and sets aside what was written since.", when, rec.Project, p.target.Number, p.snapshots[0].Number)
	}

	if _, remedies := app.SplitRemedies(err); len(remedies) > 0 {
		var advice []string
		for _, remedy := range remedies {
			advice = append(advice, remedy.Advice("ltc"))
		}
		return fmt.Sprintf("Only a part of the data can go back. %s%s.", when, strings.Join(advice, ", and "))
	}
	return fmt.Sprintf("No release can go back with its data: 'ltc volume snapshots --project %s' lists the snapshots, and "+
		"docs/guides/undo.md says how to restore a database.", rec.Project)
}

// planWayBack plans the data of the rollback that undoes rec, as if that had failed already.
func (r *Runner) planWayBack(rec record) (p rollback, err error) {
	rec.State = app.ReleaseFailed
	all := slices.DeleteFunc(r.recordsOf(rec.Project), func(other record) bool { return other.Name != rec.Name || other.Number >= rec.Number })
	all = slices.Insert(all, 0, rec)

	p.ProjectRollback = app.ProjectRollback{Project: rec.Project, Release: dataTarget(all), RestoreData: true}
	if p.target, err = chooseTarget(rec.Project, all, p.Release); err != nil {
		return p, err
	}

	p.undone = slices.DeleteFunc(all, func(other record) bool { return other.Number <= p.target.Number })
	err = r.planData(&p)
	return p, err
}
