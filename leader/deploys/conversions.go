package deploys

import (
	"context"
	"errors"

	"lattice/app"
)

// A local release stops the users of a directory or a volume before it converts that. The stops aren't in its journal, because an undo
// must never take an app back from its converted data. This file starts the apps that the release has left on their former data.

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

// abandonConversions ends the copying of a failed release, and starts the apps that it has stopped for that and hasn't changed since.
// The scheduler refuses to start one whose data has moved.
func (r *Runner) abandonConversions(ctx context.Context, l *live) {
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

	for name, revision := range rec.Converting {
		if a := r.appNow(name); a == nil || !a.Stopped || a.Revision != revision {
			continue
		}
		if _, err := r.cfg.Apps.SetStopped(ctx, name, false); err != nil {
			l.printf("warning: %s stays stopped: %v", name, err)
			l.edit(func(rec *record) { rec.Unattended = true })
			continue
		}
		l.printf("%s starts again on its former data, because the conversion didn't succeed.", name)
	}
}
