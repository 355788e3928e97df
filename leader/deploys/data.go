package deploys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/leader/rollout"
)

// Snapshots takes and restores the snapshots of releases; see volumesnapshots.Keeper.
type Snapshots interface {
	BeginRelease(ctx context.Context, project string, uses []app.DataUse, unattended bool) (app.ReleaseSnapshot, func(), error)
	ChoosePart(apps []string, all []app.ReleaseSnapshot, only []string, remedy func(part string) app.Remedy) (app.RestorePart, error)
	VolumesOf(apps []string) []app.VolumeStatus
	RestoreRelease(ctx context.Context, d app.Release, all []app.ReleaseSnapshot, apps []string, goBack func() error) error
}

// prepareChanges notes the pages and protects the data of a release that is about to change its apps.
func (r *Runner) prepareChanges(ctx context.Context, l *runningRelease, uses []app.DataUse) error {
	if len(l.record().Apps) > 0 {
		r.notePages(ctx, l)
	}
	if len(l.record().Pages) > 0 {
		if !l.enter() {
			return errEnded(l.record().Release)
		}
		defer l.changing.Done()

		if err := r.saveLive(l); err != nil {
			return err
		}
	}
	return r.protectData(ctx, l, uses)
}

// protectData takes the snapshots of a release that has yet to change anything. A call after a successful one does nothing.
func (r *Runner) protectData(ctx context.Context, l *runningRelease, uses []app.DataUse) error {
	rec := l.record()
	if len(uses) == 0 {
		return nil
	}
	if !l.enter() {
		return errEnded(rec.Release)
	}
	defer l.changing.Done()

	l.snapshotting.Lock()
	defer l.snapshotting.Unlock()
	if l.endData != nil {
		return nil
	}

	if err := r.recordRecovery(rec); err != nil {
		return err
	}

	isUnattended := rec.Trigger == app.TriggerUpdate || rec.Trigger == app.TriggerGit
	taken, end, err := r.cfg.Snapshots.BeginRelease(ctx, rec.Project, uses, isUnattended)
	if err != nil {
		return err
	}

	isRetry := slices.ContainsFunc(uses, func(u app.DataUse) bool { return cmp.Or(r.appNow(u.App), &app.App{}).GuardsData() })
	l.edit(func(rec *record) {
		l.endData = end
		rec.Snapshot = taken
		rec.OnChangedData = isRetry
		rec.DataUsers = nil
		for _, u := range uses {
			rec.DataUsers = append(rec.DataUsers, u.App)
		}
	})
	if taken.Name == "" {
		return nil
	}
	return r.saveLive(l)
}

// recordRecovery notes if the release before next has failed, and its apps have since got their data back from their own snapshots.
// Otherwise a failure of next would count as a second attempt, and its restore would take back all writes in between.
func (r *Runner) recordRecovery(next record) error {
	all := r.recordsOf(next.Project)
	i := slices.IndexFunc(all, func(rec record) bool { return rec.Name == next.Name && rec.Ended() && rec.Snapshot.Name != "" })
	if i < 0 {
		return nil
	}

	last := all[i]
	isSingleFailure := last.State != app.ReleaseSucceeded && len(last.Apps) > 0 && len(undoneWith(last, all)) == 1
	mayHaveChangedData := func(name string) bool {
		a := r.appNow(name)
		if mayHaveMigrated(a, last) {
			return true
		}
		isRestored := a.Rollout != nil && a.Rollout.Data.Restored
		return a.WritesData() && !isRestored
	}
	if !isSingleFailure || slices.ContainsFunc(last.Apps, mayHaveChangedData) {
		return nil
	}
	return r.RecordRestore(last.Project, last.Snapshot.Name)
}

// mayHaveMigrated reports whether an app of a release can have changed data that its own snapshots don't cover. a is nil if it's gone.
func mayHaveMigrated(a *app.App, rec record) bool {
	return a == nil || a.RestorePoint != nil || a.CreatedAt.After(rec.CreatedAt)
}

// dataUses returns the app.DataUse of apps whose dependencies don't change.
func (r *Runner) dataUses(apps []string) (all []app.DataUse) {
	for _, name := range apps {
		if a := r.appNow(name); a != nil {
			all = append(all, a.DataUse())
		}
	}
	return all
}

// withdrawFiles takes the copied files of an app back although the app stays at its new revision.
func (r *Runner) withdrawFiles(l *runningRelease, name string) {
	if err := r.cfg.Scheduler.WithdrawFiles(name); err != nil {
		l.printf("warning: the copied files of %s can't be reverted: %v", name, err)
	}
}

// undoneWith returns the releases whose changes to the data a restore undoes if last is the newest, oldest first. These are last,
// and the failures before it that chooseSnapshots counts as attempts at the same change.
func undoneWith(last record, newestFirst []record) []record {
	if last.State == app.ReleaseSucceeded || len(last.Apps) == 0 {
		return []record{last}
	}

	all := slices.DeleteFunc(slices.Clone(newestFirst), func(rec record) bool { return rec.Name != last.Name || rec.Number >= last.Number })
	all = slices.Insert(all, 0, last)
	target := dataTarget(all)
	if i := slices.IndexFunc(all, func(rec record) bool { return rec.Number == target }); i >= 0 {
		if chosen, err := chooseSnapshots(all[i], all[:i]); err == nil {
			return chosen
		}
	}
	return []record{last}
}

// earliestSnapshots returns the snapshots of releases, each with only the items that no earlier one has. Unless only is nil,
// other items are left out.
func earliestSnapshots(oldestFirst []record, only []string) (all []app.ReleaseSnapshot) {
	seen := map[string]bool{}
	for _, rec := range oldestFirst {
		s := rec.Snapshot.Only(func(item string) bool { return !seen[item] && (only == nil || slices.Contains(only, item)) })
		for _, item := range s.Items() {
			seen[item] = true
		}
		if len(s.Items()) > 0 {
			all = append(all, s)
		}
	}
	return all
}

// withoutLateSnapshots returns the snapshots that have the data of target. A volume's first snapshot is too late if an earlier release
// could already change that volume. chosen is the result of chooseSnapshots for undone, and volumesOf returns what apps can reach.
func withoutLateSnapshots(target record, undone, chosen []record, volumesOf func(apps []string) []app.VolumeStatus) []app.ReleaseSnapshot {
	lastRan := target.Number
	for _, rec := range undone {
		if rec.State == app.ReleaseSucceeded && rec.RollbackTo == target.Number {
			lastRan = max(lastRan, rec.Number)
		}
	}

	changedBy := map[string]int{} // the number of the first release that could change an item of a snapshot
	for _, rec := range undone {
		isChosen := slices.ContainsFunc(chosen, func(other record) bool { return other.Number == rec.Number })
		if !isChosen && (rec.State != app.ReleaseSucceeded || rec.Number <= lastRan) {
			continue
		}
		for _, v := range volumesOf(rec.DataUsers) {
			isItsOwn := v.CreatedAt.After(rec.CreatedAt) && v.CreatedAt.Before(rec.EndedAt) // target has had no data there
			for _, item := range []string{v.ID, v.App} {
				if first, isKnown := changedBy[item]; !isItsOwn && (!isKnown || rec.Number < first) {
					changedBy[item] = rec.Number
				}
			}
		}
	}

	inTime := slices.Clone(chosen)
	for i, rec := range inTime {
		inTime[i].Snapshot = rec.Snapshot.Only(func(item string) bool { return changedBy[item] == 0 || changedBy[item] >= rec.Number })
	}
	return earliestSnapshots(inTime, nil)
}

// SnapshotsToRestore implements volumesnapshots.Releases.
func (r *Runner) SnapshotsToRestore(project string, s app.ReleaseSnapshot) []app.ReleaseSnapshot {
	all := r.recordsOf(project)
	for _, rec := range all {
		if rec.Snapshot.Name == s.Name {
			return earliestSnapshots(undoneWith(rec, all), s.Items())
		}
	}
	return []app.ReleaseSnapshot{s} // its release is no longer kept
}

// RecordRestore implements volumesnapshots.Releases.
func (r *Runner) RecordRestore(project, snapshot string) error {
	return r.records.Change(func(changes map[string]*record) error {
		for _, rec := range r.recordsOf(project) {
			if rec.Snapshot.Name == snapshot {
				rec.UndoneForApp = true
				changes[rec.ID] = &rec
			}
		}
		return nil
	})
}

// NeededSnapshots implements volumesnapshots.Releases.
func (r *Runner) NeededSnapshots(project string) (names []string) {
	all := r.recordsOf(project)
	seen := map[setName]bool{}
	for _, rec := range all {
		if rec.Snapshot.Name == "" || seen[rec.set()] {
			continue
		}

		seen[rec.set()] = true
		if rec.State != app.ReleaseSucceeded {
			for _, s := range earliestSnapshots(undoneWith(rec, all), nil) {
				names = append(names, s.Name)
			}
		}
	}
	return names
}

// dataTarget returns the release that a restore goes to by default, if the apps have gone back to it without their
// data: after a failure, or a plain rollback. Otherwise it returns 0, for the release before the last change.
func dataTarget(newestFirst []record) int {
	var failed *record
	for _, rec := range newestFirst {
		switch {
		case rec.State != app.ReleaseSucceeded:
			if failed == nil && rec.RollbackTo == 0 && len(rec.Apps) > 0 {
				failed = &rec
			}
		case len(rec.Apps) == 0 && rec.RollbackTo == 0, failed != nil && rec.Name != failed.Name:
		case failed != nil:
			return rec.Number
		case rec.RestoredData:
			return 0
		default:
			return rec.RollbackTo
		}
	}
	return 0
}

// retryWindow is how long after a failed release further failures count as attempts at the same change. Without a limit,
// a forgotten failure would make a restore take back weeks of writes.
const retryWindow = 24 * time.Hour

// chooseSnapshots returns the releases whose snapshots have the data of target, oldest first. They begin at the last
// moment at which target ran, so that no more writes are lost than necessary. Of several failures in a row, the first
// counts, because it may have migrated the data already.
func chooseSnapshots(target record, laterNewestFirst []record) (chosen []record, err error) {
	targetRuns := true
	var firstFailure time.Time // of the current series; zero if there is none
	for _, rec := range slices.Backward(laterNewestFirst) {
		hasSucceeded := rec.State == app.ReleaseSucceeded
		switch {
		case hasSucceeded && rec.RollbackTo == target.Number:
			targetRuns = true
			if rec.RestoredData {
				firstFailure = time.Time{}
				chosen = nil
			}
		case rec.Snapshot.Name != "":
			failsAgain := !hasSucceeded && !firstFailure.IsZero() && rec.CreatedAt.Sub(firstFailure) < retryWindow
			if targetRuns && !rec.OnChangedData && !failsAgain {
				chosen = nil
				firstFailure = rec.CreatedAt
			}
			if hasSucceeded || rec.UndoneForApp {
				firstFailure = time.Time{}
			}
			chosen = append(chosen, rec)
			targetRuns = targetRuns && !hasSucceeded
		}
	}

	if len(chosen) == 0 || chosen[0].OnChangedData {
		return nil, app.Invalid("nothing was rolled back, because the data of release %d has no snapshot, or was already restored: "+
			"choose a snapshot from 'ltc volume snapshots --project %s'", target.Number, target.Project)
	}
	return chosen, nil
}

// restoreData rolls the data back, together with the changes that goBack makes to the apps.
func (r *Runner) restoreData(ctx context.Context, l *runningRelease, p rollback, goBack func() error) error {
	apps := slices.Concat(p.target.Members, p.surplus)
	err := r.cfg.Snapshots.RestoreRelease(l.op.Delegate(ctx), l.record().Release, p.part.Snapshots, apps, goBack)
	switch isStored := r.confirmRestore(l); {
	case err == nil:
		for _, line := range p.describeRestore() {
			l.printf("%s", line)
		}
	case isStored && ctx.Err() == nil: // an undo would let the later version migrate the data again
		l.printf("warning: %v", err)
	default:
		return err
	}
	return r.saveLive(l)
}

// restartTimeout is how long a rollback waits for the apps that it has restarted on their restored volumes.
const restartTimeout = 2 * time.Minute

// awaitRestored waits for the apps that write data, if the release has restored that. They may have no rollout to wait for, as a database
// usually keeps its revision. One that doesn't come back only gets a warning, because an undo would let the later version migrate the
// data again. The only error is the end of the term, after which the next leader goes on waiting.
func (r *Runner) awaitRestored(ctx context.Context, l *runningRelease) error {
	rec := l.record()
	if !rec.RestoredData {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()

	for _, name := range rec.Members {
		isBack := false
		judge := func(_ string, now app.Status) (bool, error) {
			isBack = !now.App.WritesData() || now.IsBack()
			return isBack || slices.ContainsFunc(now.Instances, app.Instance.Failed), nil
		}

		_ = rollout.Await(ctx, r.cfg.Apps, judge, name) // isBack tells
		if err := context.Cause(r.term); err != nil {
			return err
		}
		if !isBack {
			l.printf("warning: %s isn't ready with the restored data yet: 'ltc explain %[1]s' says why", name)
		}
	}
	return nil
}

// describeRestore returns the lines that say which data has gone back.
func (p rollback) describeRestore() (lines []string) {
	if volumes := p.part.FromSnapshots(); len(volumes) > 0 {
		lines = append(lines, fmt.Sprintf("The data in %s is back at %s. The replaced data is kept as another snapshot.",
			strings.Join(volumes, ", "), describeSnapshots(p.part.Snapshots, p.snapshots)))
	}
	lines = append(lines, app.DescribeRewinds(app.DatabasesIn(p.part.Snapshots), time.UTC)...)
	if len(p.part.Stays) > 0 {
		lines = append(lines, fmt.Sprintf("warning: the data in %s stays as it is", strings.Join(p.part.Stays, ", ")))
	}
	return lines
}

// describeSnapshots names the snapshots of volumes, with the releases before which they were taken.
func describeSnapshots(all []app.ReleaseSnapshot, releases []record) string {
	var texts []string
	for _, rec := range releases {
		if slices.ContainsFunc(all, func(s app.ReleaseSnapshot) bool { return s.Name == rec.Snapshot.Name && len(s.Volumes) > 0 }) {
			texts = append(texts, fmt.Sprintf("the snapshot %s from before release %d", rec.Snapshot.Name, rec.Number))
		}
	}
	return strings.Join(texts, ", or where only a later release has used it, at ")
}

// confirmRestore reports whether a rollback is done with the data, and updates its record. It asks the apps, because the record
// isn't written together with the volumes, and the term may have ended in between.
func (r *Runner) confirmRestore(l *runningRelease) bool {
	rec := l.record()
	isRestored := func(name string) bool { return cmp.Or(r.appNow(name), &app.App{}).RestoredBy == rec.ID }
	if rec.AwaitsData && slices.ContainsFunc(rec.Members, isRestored) {
		l.edit(func(rec *record) {
			rec.RestoredData = true
			rec.AwaitsData = false
		})
	}
	return !l.record().AwaitsData
}
