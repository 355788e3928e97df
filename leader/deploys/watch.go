package deploys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// A release that has succeeded is watched in the background, and revoked if one of its apps keeps crashing. The record
// lists the watched apps until the watch is over, so the next leader continues it.
const (
	watchTime     = time.Minute      // in which the first crash must happen
	watchOvertime = 2 * time.Minute  // for an app that has crashed by then, to show whether it goes on
	minCrashSpan  = 10 * time.Second // shorter trouble, such as a database's restart, isn't the release's fault
	maxWatchGap   = 15 * time.Minute // after the release, beyond which a new leader doesn't continue the watch
	watchInterval = time.Second
)

// appsToWatch returns the apps whose crashes revoke a release, because going back would help. isFirst is true for the
// first release of a set.
func appsToWatch(rec record, j journal, isFirst bool) (names []string) {
	if rec.Trigger == app.TriggerRollback {
		return nil
	}

	for _, e := range j.apps() {
		hasWorked := e.Before.Running && !e.Before.Failing
		isAddition := e.Before.App == nil && !isFirst && !rec.Trigger.IsLocal() // a local command leaves it to be looked at
		if rec.Revisions[e.Name] != 0 && (hasWorked || isAddition) {
			names = append(names, e.Name)
		}
	}
	return names
}

// A crashWatch decides whether the apps of one release keep crashing.
type crashWatch struct {
	began      time.Time
	firstCrash map[string]sighting // by the instance's ID
}

// A sighting is an instance's number of crashes at some time.
type sighting struct {
	at      time.Time
	crashes int
}

// isCrowdedOut reports whether an instance was killed or is waiting because something else has used up its cell's memory.
func isCrowdedOut(in app.Instance) bool {
	return in.Cause == app.CauseCellMemory && in.MemoryGrowth.At.IsZero()
}

// observe returns an error if at least half of an app's instances keep crashing.
func (w *crashWatch) observe(s app.Status, now time.Time) error {
	var looping []app.Instance
	for _, in := range s.Instances {
		isBlameless := slices.Contains([]app.Cause{app.CauseImage, app.CauseCellDisk, app.CauseStopped}, in.Cause) || isCrowdedOut(in)
		isPeriodicJob := in.Cause == app.CauseCompleted && len(s.App.Ports) == 0 && s.App.NoRoutes
		if !in.IsCurrent(s.App) || in.Crashes == 0 || isBlameless || isPeriodicJob {
			continue
		}

		first, seen := w.firstCrash[in.ID]
		switch {
		case !seen && now.Sub(w.began) <= watchTime:
			w.firstCrash[in.ID] = sighting{now, in.Crashes}
		case !seen:
		case now.Sub(first.at) < minCrashSpan:
			w.firstCrash[in.ID] = sighting{first.at, in.Crashes}
		case in.Failed(), in.Crashes > first.crashes && in.Crashes >= app.CrashLoop:
			looping = append(looping, in)
		}
	}

	if len(looping) == 0 || 2*len(looping) < s.App.DesiredInstances() {
		return nil
	}
	return fmt.Errorf("%s began to crash in the first minute of the release, and kept crashing: %s; 'ltc logs %[1]s' shows its output",
		s.App.Name, looping[0].Reason)
}

// isRecovering reports whether observe has seen a crash of an instance that hasn't run for minCrashSpan since.
func (w *crashWatch) isRecovering(s app.Status, now time.Time) bool {
	return slices.ContainsFunc(s.Instances, func(in app.Instance) bool {
		_, hasCrashed := w.firstCrash[in.ID]
		hasEnded := in.Cause == app.CauseCompleted || in.Cause == app.CauseStopped
		return hasCrashed && !hasEnded && (!in.Up() || now.Sub(in.Since) < minCrashSpan)
	})
}

// isOver reports whether the release has passed.
func (w *crashWatch) isOver(now time.Time) bool {
	age := now.Sub(w.began)
	return age > watchTime+watchOvertime || (age > watchTime && len(w.firstCrash) == 0)
}

// startWatch watches a release in the background, if it has anything to watch. The caller must be Serve, or count in r.wg.
func (r *Runner) startWatch(rec record) {
	r.startRetiring(rec)
	if rec.State != app.ReleaseSucceeded || len(rec.Watched) == 0 || time.Since(rec.EndedAt) > maxWatchGap {
		return
	}

	r.wg.Go(func() {
		r.watch(rec)
		if r.term.Err() == nil {
			r.endWatch(rec.ID)
		}
	})
}

// A releaseWatch looks at the watched apps of one release.
type releaseWatch struct {
	crashWatch
	rec     record
	outages outageWatch
}

func (r *Runner) newReleaseWatch(rec record) *releaseWatch {
	return &releaseWatch{
		crashWatch: crashWatch{began: time.Now(), firstCrash: map[string]sighting{}},
		rec:        rec,
		outages:    outageWatch{release: rec, status: r.cfg.Apps.Status, wasUp: map[string]bool{}, excused: map[string]bool{}},
	}
}

// inForce returns the watched apps whose crashes are still the release's fault.
func (w *releaseWatch) inForce() (all []app.Status) {
	w.outages.observe()
	for _, name := range w.rec.Watched {
		s, err := w.outages.status(name)
		isReplaced := err != nil || s.App.Revision != w.rec.Revisions[name] || s.App.CreatedAt.After(w.rec.EndedAt)
		if !isReplaced && !s.App.NoImpliedChecks && !w.outages.excuses(s) {
			all = append(all, s)
		}
	}
	return all
}

// blame returns why an app fails the release, or nil.
func (w *releaseWatch) blame(s app.Status, cells []app.Cell) error {
	why := w.observe(s, time.Now())
	if why == nil || w.outages.mayBegin(s.App.Name, cells) {
		return nil
	}
	return why
}

// awaitCrashedApps keeps a release from succeeding while an app that worked before it has crashed and not yet recovered. A worker
// counts as up before it finds that it can't reach its queue. The error says that the app keeps crashing.
func (r *Runner) awaitCrashedApps(l *runningRelease) error {
	rec, j := l.record(), l.content().journal
	rec.EndedAt = time.Now()
	rec.Revisions = j.newRevisions()
	rec.Watched = appsToWatch(rec, j, true)

	for w := r.newReleaseWatch(rec); !w.isOver(time.Now()); {
		isOpen := false
		for _, s := range w.inForce() {
			if why := w.blame(s, r.cfg.Scheduler.Cells()); why != nil {
				l.edit(func(rec *record) { rec.Crashed = s.App.Name })
				return why
			}
			isOpen = isOpen || w.isRecovering(s, time.Now())
		}

		if !isOpen {
			break
		}
		if !backoff.Sleep(l.ctx, watchInterval) {
			return context.Cause(l.ctx)
		}
	}
	return nil
}

// watch returns when a release has passed, was revoked or replaced, or the term is over.
func (r *Runner) watch(rec record) {
	w := r.newReleaseWatch(rec)
	for backoff.Sleep(r.term, watchInterval) && !w.isOver(time.Now()) {
		apps := w.inForce()
		if len(apps) == 0 {
			return
		}

		for _, s := range apps {
			why := w.blame(s, r.cfg.Scheduler.Cells())
			if why == nil {
				continue
			}

			err := r.revoke(rec.ID, s.App.Name, why)
			if err == nil || r.term.Err() != nil {
				return
			}
			if !errors.Is(err, app.ErrConflict) { // a later release may yet fail
				r.cfg.Log.Warn("can't roll back a release that keeps crashing", "release", rec.ID, "err", err)
			}
		}
	}
}

// endWatch records that the next leader has nothing to watch.
func (r *Runner) endWatch(id string) {
	err := r.records.Change(func(changes map[string]*record) error {
		if rec, ok := r.records.Get(id); ok && len(rec.Watched) > 0 {
			rec.Watched = nil
			rec.Pages = nil
			changes[id] = &rec
		}
		return nil
	})
	if err != nil && r.term.Err() == nil {
		r.cfg.Log.Warn("can't record that a release has passed its first minute", "release", id, "err", err)
	}
}

// failCrashedApp takes back the app for which a release was revoked, if it has snapshots. As after any failed update, its
// former version doesn't start unasked on data that has changed.
func (r *Runner) failCrashedApp(ctx context.Context, l *runningRelease) {
	rec := l.record()
	a := r.appNow(rec.Crashed)
	if a == nil || a.Rollout == nil || a.Rollout.Data.Snapshot == "" {
		return
	}

	revisions, _ := r.cfg.Apps.Revisions(a.Name) // none if the app is gone
	isForbidden := func(x app.Revision) bool {
		return x.App.Revision == a.Rollout.From && !r.mayUndo(l, *a, x.App)
	}
	if slices.ContainsFunc(revisions, isForbidden) {
		return
	}

	switch err := r.cfg.Scheduler.FailRollout(ctx, a.Name, rec.Revisions[a.Name], "it kept crashing in its first minute"); {
	case err == nil:
		l.printf("%s goes back to revision %d, which waits if its volumes have changed: %s.",
			a.Name, a.Rollout.From, app.DataChangedAdvice(a.Name))
	case !errors.Is(err, app.ErrConflict):
		l.printf("warning: %s can't be reverted: %v", a.Name, err)
	}
}
