package volumesnapshots

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/backoff"
	"lattice/scheduler/cron"
	"lattice/scheduler/volumes"
)

const (
	checkInterval = time.Second
	retryInterval = 30 * time.Second // after a failure
)

// Run takes the snapshots that are due, deletes surplus snapshots, and restores the data of apps that ask for a restore
// after a failed update, until ctx is done.
func (k *Keeper) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()

	var active sync.Map // what is being done, or has just failed
	start := func(what, subject string, do func() error) {
		if _, already := active.LoadOrStore(what+subject, true); already {
			return
		}

		running.Go(func() {
			defer active.Delete(what + subject)
			if err := do(); err != nil && ctx.Err() == nil {
				k.log.Error(what, "app", subject, "err", err)
				backoff.Sleep(ctx, retryInterval)
			}
		})
	}

	var checked sync.Map // by volume ID: when its schedule was last carried out in this term
	for backoff.Tick(ctx, checkInterval) {
		images := k.volumes.WithSnapshots()
		if len(images) == 0 {
			continue
		}

		for _, name := range k.sched.AppsToRestore() {
			start("can't restore the data after a failed update", name, func() error {
				_, err := k.restoreOwnData(ctx, name, func(string) bool { return true })
				return err
			})
		}

		now := time.Now()
		needed := k.sched.NeededSnapshots()
		for _, v := range images {
			last, _ := checked.Load(v.ID)
			if at, _ := last.(time.Time); isDue(v, at, now) {
				start("can't take a scheduled snapshot", v.Owner(), func() error { return k.takeScheduled(ctx, v, &checked) })
			}
			if names := k.prunable(v, needed); len(names) > 0 && !v.Busy {
				start("can't delete an old snapshot", v.Owner(), func() error { return k.prune(ctx, v.StoredVolume, names) })
			}
		}
	}

	return nil
}

// isDue reports whether the schedule of a volume has been due since the last check, or else since the last scheduled
// snapshot.
func isDue(v volumes.SnapshotVolume, checked, now time.Time) bool {
	if v.Policy.SnapshotSchedule == "" || v.Busy {
		return false
	}
	if v.Replaced != nil { // a new snapshot would push out a snapshot that the restore has promised to keep
		return false
	}

	if its := ofKind(v.Snapshots, app.SnapshotScheduled); checked.IsZero() && len(its) > 0 {
		checked = its[len(its)-1].At
	} else if checked.IsZero() {
		checked = v.CreatedAt
	}
	return cron.IsDueSince(v.Policy.SnapshotSchedule, checked, now)
}

// takeScheduled takes a snapshot of a volume, of the app's other volumes that have the same schedule, and of their
// groups, if any of these volumes has changed.
func (k *Keeper) takeScheduled(ctx context.Context, due volumes.SnapshotVolume, checked *sync.Map) error {
	var ids []string
	for _, v := range k.volumes.WithSnapshots() {
		if v.Owner() == due.Owner() && v.Policy.SnapshotSchedule == due.Policy.SnapshotSchedule && !v.Busy {
			ids = append(ids, v.ID)
		}
	}

	group, err := k.withGroups(ids)
	if err != nil {
		return err
	}
	unlock, busy := k.ops.TryLock(ctx, resourcesOf(group)...)
	if busy != nil { // another volume of the group may be due, too
		return nil
	}
	defer unlock()

	now := time.Now()
	if last, _ := checked.Load(due.ID); last != nil && !isDue(due, last.(time.Time), now) {
		return nil
	}

	kind := app.SnapshotScheduled
	changed, err := k.order(ctx, group, sessions.SnapshotOrder{Action: sessions.FindChanged, Snapshot: app.Snapshot{Kind: kind}})
	if err == nil && len(changed.volumes) > 0 {
		_, err = k.takeSet(ctx, group, kind)
	}
	if err != nil {
		return err
	}

	for _, v := range group {
		checked.Store(v.ID, now)
	}
	return nil
}

// surplus returns the names of the automatic snapshots to delete. The newest keep scheduled snapshots stay, as do the
// newest keep pre-update snapshots of each app, and all needed snapshots.
func surplus(oldestFirst []app.Snapshot, keep int, needed map[string]string) (names []string) {
	newer := map[string]int{}
	ofKind := map[app.SnapshotKind]int{}
	for _, s := range slices.Backward(oldestFirst) {
		if s.Kind != app.SnapshotScheduled && s.Kind != app.SnapshotUpdate {
			continue
		}

		series := string(s.Kind) + " " + s.App
		if needed[s.Name] == "" && (newer[series] >= max(keep, 1) || ofKind[s.Kind] >= max(keep, app.MaxSnapshots)) {
			names = append(names, s.Name)
			continue
		}

		newer[series]++
		ofKind[s.Kind]++
	}

	return names
}

// prunable returns the surplus of a volume without the snapshots that a restore would go back to. Users may still delete those.
func (k *Keeper) prunable(v volumes.SnapshotVolume, needed map[string]string) []string {
	names := surplus(v.Snapshots, v.Policy.KeepSnapshots, needed)
	if len(names) == 0 {
		return nil
	}

	forRestores := k.releases.NeededSnapshots(app.ProjectOf(v.Owner()))
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(forRestores, name) })
}

func (k *Keeper) prune(ctx context.Context, v app.StoredVolume, names []string) (err error) {
	group := []app.StoredVolume{v}
	unlock, busy := k.ops.TryLock(ctx, resourcesOf(group)...)
	if busy != nil { // the next round tries again
		return nil
	}
	defer unlock()

	for _, name := range names {
		if failure := k.remove(ctx, group, name); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", name, failure))
		}
	}
	return err
}
