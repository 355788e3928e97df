package deploys

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// A local release stops the users of a directory or a volume before it converts that. The stops aren't in its journal, because an undo
// must never take an app back from its converted data. This file starts them again, each on the data that it has by then.

// runningRevisions returns the revisions of those of the apps that are meant to run, by name. A migration that has completed must not
// run again.
func (r *Runner) runningRevisions(names []string) map[string]uint64 {
	revisions := map[string]uint64{}
	for _, name := range names {
		if now := r.read("", subject{ofApp, name}); now.App != nil && !now.App.Stopped && !now.Done {
			revisions[name] = now.App.Revision
		}
	}
	return revisions
}

// abandonConversions ends the copying of a failed release, and starts the apps that it has stopped for that. The scheduler refuses to
// start one whose data has moved without it.
func (r *Runner) abandonConversions(ctx context.Context, l *runningRelease) {
	rec := l.record()
	if len(rec.Converting) == 0 {
		return
	}

	for _, t := range r.cfg.Scheduler.Tasks() {
		if app.ProjectOf(t.Name) != rec.Project || !t.App.IsHelper() || t.State == app.Completed {
			continue
		}
		if _, err := r.cfg.Scheduler.CancelTask(ctx, t.Name); err != nil && !errors.Is(err, app.ErrConflict) {
			l.printf("warning: the task %s, which copies a directory, can't be cancelled: %v", t.Name, err)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(rec.Converting)) {
		a := r.appNow(name)
		if a == nil || !a.Stopped {
			continue
		}
		if a.Revision != rec.Converting[name] && r.lacksMigration(*a) {
			l.printf("warning: %s stays stopped, because its new version waits for a service that hasn't completed", name)
			continue
		}
		if _, err := r.cfg.Apps.SetStopped(ctx, name, false); err != nil {
			l.printf("warning: %s stays stopped: %v", name, err)
			continue
		}
		l.printf("%s starts again.", name)
	}
}

// lacksMigration reports whether a waits for the completion of a service that hasn't succeeded.
func (r *Runner) lacksMigration(a app.App) bool {
	return slices.ContainsFunc(a.Origin.DependsOn, func(d app.ComposeDependency) bool {
		name := app.JoinName(d.Service, app.ProjectOf(a.Name))
		return d.AwaitsCompletion() && !r.read("", subject{ofApp, name}).Finished
	})
}

// withStrandedApps returns the error of a release that was undone. If it has left apps stopped for a conversion, the release has failed
// whatever has ended it, and raises an alert.
func (r *Runner) withStrandedApps(l *runningRelease, err error) error {
	var stopped []string
	for name := range l.record().Converting {
		if a := r.appNow(name); a != nil && a.Stopped {
			stopped = append(stopped, name)
		}
	}
	if len(stopped) == 0 {
		return err
	}

	slices.Sort(stopped)
	l.edit(func(rec *record) { rec.Unattended = true })
	return fmt.Errorf("%v\nThe conversion has left %s stopped: run the same command again", err, strings.Join(stopped, ", "))
}
