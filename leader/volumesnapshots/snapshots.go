// Package volumesnapshots is the brain's side of the snapshots that users see: it takes snapshots on request and on a
// schedule, deletes surplus snapshots, rolls volumes back, and opens snapshots as new volumes.
//
// The cells are the source of truth about snapshots, which the store doesn't record. So nothing here needs to be
// remembered: an order that is interrupted leaves at most a surplus snapshot, and a rollback is a single write to the
// store.
//
// Start reading at Keeper.TakeSnapshots. Snapshots before updates are in scheduler/update_data.go.
package volumesnapshots

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/sessions"
	"lattice/exec"
	"lattice/leader/volumechanges"
	"lattice/operations"
	"lattice/scheduler"
	"lattice/scheduler/volumes"
)

// A Keeper implements server.Snapshots, and is safe for concurrent use.
type Keeper struct {
	sched   *scheduler.Scheduler
	volumes *volumes.Controller
	broker  *exec.Broker
	ops     *operations.Runner
	emit    func(app.Event)
	log     *slog.Logger

	releases  Releases
	databases Databases
}

// New returns a Keeper that reaches cells through broker.
func New(s *scheduler.Scheduler, broker *exec.Broker, ops *operations.Runner, emit func(app.Event), log *slog.Logger) *Keeper {
	return &Keeper{sched: s, volumes: s.Volumes(), broker: broker, ops: ops, emit: emit, log: log}
}

// Lock waits until nothing else is done with the snapshots of any of the volumes, and keeps it that way until unlock
// is called. So a snapshot can't be deleted during a rollback, or be left behind by a move. Lock fails only if ctx ends.
func (k *Keeper) Lock(ctx context.Context, group []app.StoredVolume) (unlock func(), err error) {
	return k.ops.Lock(ctx, resourcesOf(group)...)
}

func resourcesOf(group []app.StoredVolume) (all []operations.Resource) {
	for _, v := range group {
		all = append(all, operations.Resource("the snapshots of volume "+v.ID))
	}
	return all
}

// lockAndLocate calls Lock, updates the elements of group that have moved meanwhile, and waits for their new cells.
func (k *Keeper) lockAndLocate(ctx context.Context, group []app.StoredVolume) (unlock func(), err error) {
	unlock, err = k.Lock(ctx, group)
	if err != nil {
		return nil, err
	}

	for i, v := range group {
		current, err := k.volumes.Find(v.ID, app.VolumeKey{})
		if err == nil && current.Cell != v.Cell {
			group[i] = current
		}
	}

	k.awaitArrival(ctx, idsOf(group))
	return unlock, nil
}

// withGroups returns the volumes with these IDs and the other images of their groups, in order. The error says why a
// requested volume can't have snapshots now.
func (k *Keeper) withGroups(ids []string) (all []app.StoredVolume, err error) {
	images := k.volumes.WithSnapshots()
	chosen := map[string]bool{}
	for _, id := range ids {
		v, err := k.volumes.Find(id, app.VolumeKey{})
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(images, func(o volumes.SnapshotVolume) bool { return o.ID == id }) {
			return nil, k.notAnImage(v)
		}
		if !chosen[id] {
			for _, member := range append(k.volumes.Group(id), v) {
				chosen[member.ID] = true
			}
		}
	}

	for _, v := range images {
		if chosen[v.ID] {
			all = append(all, v.StoredVolume)
		}
	}
	return all, nil
}

// awaitArrival waits for volumes that have just moved or failed over, and for the rest of their groups, until their new
// cells have opened them. awaitArrival gives up after reportTimeout.
func (k *Keeper) awaitArrival(ctx context.Context, ids []string) {
	wanted := slices.Clone(ids)
	for _, id := range ids {
		wanted = append(wanted, idsOf(k.volumes.Group(id))...)
	}

	var arriving []string
	for _, v := range k.volumes.List() {
		isStillACopy := v.Image != nil && !v.Image.Live
		if isStillACopy && !v.CellUnavailable && slices.Contains(wanted, v.ID) {
			arriving = append(arriving, v.ID)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	_ = k.volumes.WaitEpoch(ctx, arriving...) // the next step refuses a volume that isn't ready
}

// notAnImage returns why no snapshots can be taken of a volume.
func (k *Keeper) notAnImage(v app.StoredVolume) error {
	if p := k.sched.Project(app.ProjectOf(v.Owner())); p.Fork != nil {
		return fork.Refusal(p, "snapshots")
	}

	for _, st := range k.volumes.List() {
		switch {
		case st.ID != v.ID || st.Cell != v.Cell:
		case st.CellUnavailable:
			return fmt.Errorf("volume %s is on cell %s, which doesn't answer: %w", v.VolumeKey, v.Cell, app.ErrUnavailable)
		case st.Problem != "":
			return app.Invalid("volume %s has no snapshots: %s", v.VolumeKey, st.Problem)
		case st.Policy.Snapshots:
			return app.Invalid("volume %s isn't ready for snapshots yet: try again when 'ltc volumes' shows them", v.VolumeKey)
		}
	}

	return app.WithRemedies(app.Invalid("volume %s is a plain directory, which has no snapshots", v.VolumeKey),
		app.NewRemedy("converts it, with a short pause", "volume", "set", v.VolumeKey.String(), "--snapshots", "on"))
}

// checkLimit returns an error if one of the volumes can't have another snapshot of a kind.
func (k *Keeper) checkLimit(group []app.StoredVolume, kind app.SnapshotKind) error {
	for _, v := range k.volumes.WithSnapshots() {
		if its := ofKind(v.Snapshots, kind); len(its) >= app.MaxSnapshots && slices.Contains(idsOf(group), v.ID) {
			return app.WithRemedies(app.Invalid("volume %s has %d %s snapshots, which is the limit", v.VolumeKey, len(its), kind),
				app.NewRemedy("deletes the oldest", "volume", "snapshots", "remove", v.VolumeKey.String(), its[0].Name))
		}
	}
	return nil
}

// TakeSnapshots takes simultaneous snapshots of volumes, including other volumes of the same groups whose owner is
// accepted by may. After a failure, the snapshots already taken are deleted on all cells that answer.
func (k *Keeper) TakeSnapshots(ctx context.Context, ids []string, may func(owner string) bool) (app.SnapshotSet, error) {
	k.awaitArrival(ctx, ids)
	group, err := k.withGroups(ids)
	if err != nil {
		return app.SnapshotSet{}, err
	}

	group = slices.DeleteFunc(group, func(v app.StoredVolume) bool { return !may(v.Owner()) })
	unlock, err := k.lockAndLocate(ctx, group)
	if err != nil {
		return app.SnapshotSet{}, err
	}
	defer unlock()

	if err := k.checkLimit(group, app.SnapshotManual); err != nil {
		return app.SnapshotSet{}, err
	}

	set, err := k.takeSet(ctx, group, app.SnapshotManual)
	if err != nil {
		return app.SnapshotSet{}, err
	}

	k.emitEach(ctx, app.EventVolumeSnapshot, group, "has the new snapshot "+set.Name)
	return set, nil
}

// takeSet takes snapshots of locked volumes at one moment. Warnings also become events.
func (k *Keeper) takeSet(ctx context.Context, group []app.StoredVolume, kind app.SnapshotKind) (app.SnapshotSet, error) {
	s := app.Snapshot{Name: k.sched.NewSnapshotName(kind), Kind: kind}
	together := slices.ContainsFunc(group, func(v app.StoredVolume) bool { return v.Cell != group[0].Cell })
	answer, err := k.order(ctx, group, sessions.SnapshotOrder{Action: sessions.TakeSnapshot, Snapshot: s, Together: together})
	if err != nil && together { // a part of a set would pass for a whole one
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
		defer cancel()
		_, _ = k.order(ctx, group, sessions.SnapshotOrder{Action: sessions.DeleteSnapshot, Snapshot: s}) // err says what is wrong with the cell
	}
	if err != nil {
		return app.SnapshotSet{}, err
	}
	k.awaitReports(ctx, group, s.Name, true)

	set := setOf(s.Name, group)
	set.Warnings = answer.warnings
	for _, text := range set.Warnings {
		k.emit(app.Event{Kind: app.EventBrainWarning, Message: "the snapshot " + s.Name + ": " + text})
	}
	return set, nil
}

// RemoveSnapshot deletes a snapshot of a volume. The volume's copies then delete the snapshot, too.
func (k *Keeper) RemoveSnapshot(ctx context.Context, id, name string) error {
	v, err := k.volumes.Find(id, app.VolumeKey{})
	if err != nil {
		return err
	}

	locked := []app.StoredVolume{v}
	unlock, err := k.lockAndLocate(ctx, locked)
	if err != nil {
		return err
	}
	defer unlock()
	v = locked[0]

	var places []app.StoredVolume
	for cell, s := range k.volumes.ReportedSnapshot(id, name) {
		if cell == v.Cell || s.Kind == app.SnapshotStranded {
			places = append(places, onCell(v, cell))
		}
	}
	if len(places) == 0 {
		return notFound(v, name)
	}
	if err := k.remove(ctx, places, name); err != nil {
		return err
	}

	k.emitEach(ctx, app.EventVolumeSnapshot, places, "no longer has the snapshot "+name)
	return nil
}

// remove deletes a snapshot of locked volumes, unless something needs it.
func (k *Keeper) remove(ctx context.Context, group []app.StoredVolume, name string) error {
	if user := k.sched.NeededSnapshots()[name]; user != "" {
		return app.Invalid("the snapshot %s is from before an update of %s that hasn't succeeded yet: it can be deleted when "+
			"the app runs again", name, user)
	}

	for _, v := range k.volumes.WithSnapshots() {
		if v.Busy && v.Base == name && slices.Contains(idsOf(group), v.ID) {
			return fmt.Errorf("volume %s is going back to the snapshot %s: %w", v.VolumeKey, name, app.ErrUnavailable)
		}
	}

	_, err := k.order(ctx, group, sessions.SnapshotOrder{Action: sessions.DeleteSnapshot, Snapshot: app.Snapshot{Name: name}})
	if err == nil {
		k.awaitReports(ctx, group, name, false)
	}
	return err
}

// CloneSnapshot makes a new volume from a snapshot, on a cell that has the snapshot. An existing volume is never
// replaced.
func (k *Keeper) CloneSnapshot(ctx context.Context, id, name string, key app.VolumeKey) (app.SnapshotSet, error) {
	v, err := k.volumes.Find(id, app.VolumeKey{})
	if err != nil {
		return app.SnapshotSet{}, err
	}
	if err := k.CheckEntry(ctx, v.VolumeKey); err != nil {
		return app.SnapshotSet{}, err
	}
	if err := k.CheckEntry(ctx, key); err != nil {
		return app.SnapshotSet{}, err
	}

	found := k.volumes.ReportedSnapshot(id, name)
	if len(found) == 0 {
		return app.SnapshotSet{}, notFound(v, name)
	}
	if _, ok := found[v.Cell]; !ok {
		v.Cell = slices.Min(slices.Collect(maps.Keys(found)))
	}
	if _, err := k.volumes.Find("", key); err == nil {
		return app.SnapshotSet{}, fmt.Errorf("volume %s %w: choose another name", key, app.ErrExists)
	}

	made := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key, Cell: v.Cell, Settings: app.VolumeSettings{SizeMB: v.Settings.SizeMB}}
	unreserve, err := k.volumes.Reserve(made)
	if err != nil {
		return app.SnapshotSet{}, err
	}
	defer unreserve()

	volumechanges.Expect(ctx, volumechanges.Goal{ID: made.ID, Cell: made.Cell, IsNew: true})
	_, err = k.order(ctx, []app.StoredVolume{v}, sessions.SnapshotOrder{
		Action:   sessions.CloneSnapshot,
		Snapshot: app.Snapshot{Name: name},
		New:      &app.VolumeTransfer{ID: made.ID, Key: key},
	})
	if err != nil {
		return app.SnapshotSet{}, err
	}

	err = k.volumes.Replace(ctx, "", made, "volume %s was made on cell %s from the snapshot %s of %s", key, v.Cell, name, v.VolumeKey)
	return setOf(name, []app.StoredVolume{made}), err
}

// RollBackVolumes returns volumes to a snapshot, along with other volumes of the same groups that have the snapshot.
// Their instances are stopped meanwhile, and the replaced data is kept as another snapshot. The rollback is all or
// nothing, and fails unless may accepts every volume's owner.
func (k *Keeper) RollBackVolumes(ctx context.Context, ids []string, name string, may func(owner string) bool) (app.SnapshotSet, error) {
	k.awaitArrival(ctx, ids)
	group, err := k.withGroups(ids)
	if err != nil {
		return app.SnapshotSet{}, err
	}

	for _, v := range group {
		if !slices.Contains(ids, v.ID) {
			continue
		}

		found := k.volumes.ReportedSnapshot(v.ID, name)
		if _, ok := found[v.Cell]; !ok && len(found) > 0 {
			return app.SnapshotSet{}, app.Invalid("the snapshot %s isn't on cell %s, which has volume %s now: "+
				"'ltc volume rollback %s %s --as NEW' opens it as a new volume", name, v.Cell, v.VolumeKey, v.VolumeKey, name)
		} else if !ok {
			return app.SnapshotSet{}, notFound(v, name)
		}
	}

	return k.rollBack(ctx, group, name, may, func(set []app.StoredVolume) error {
		if slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(idsOf(set), id) }) {
			return fmt.Errorf("the snapshot %s was %w", name, app.ErrChanged)
		}
		message := fmt.Sprintf("volume %s was rolled back to the snapshot %s", namesOf(set), name)
		return k.volumes.BeginEpoch(ctx, volumes.EpochsFrom(set, name), app.EventVolumeRolledBack, message)
	})
}

// restoreOwnData is RestoreData without the volumes of dependencies.
func (k *Keeper) restoreOwnData(ctx context.Context, name string, may func(owner string) bool) (a app.App, err error) {
	snapshot, group, err := k.sched.UpdateVolumes(name)
	if err != nil {
		return a, err
	}
	_, err = k.rollBack(ctx, group, snapshot, may, func(set []app.StoredVolume) (err error) {
		a, err = k.sched.RestoreData(ctx, name, snapshot, set)
		return err
	})
	return a, err
}

// KeepData lets the instances of an app start on the data that a failed update has left.
func (k *Keeper) KeepData(ctx context.Context, name string) (app.App, error) {
	return k.sched.KeepData(ctx, name)
}

// rollBack stops the users of the candidates that have a snapshot, calls commit with these volumes, and waits for their
// cells.
func (k *Keeper) rollBack(
	ctx context.Context, candidates []app.StoredVolume, name string, may func(string) bool, commit func([]app.StoredVolume) error,
) (app.SnapshotSet, error) {
	unlock, err := k.lockAndLocate(ctx, candidates)
	if err != nil {
		return app.SnapshotSet{}, err
	}
	defer unlock()

	// Reports may be out of date, and a volume whose next epoch has no base would be stuck.
	have, err := k.order(ctx, candidates, sessions.SnapshotOrder{Action: sessions.FindSnapshot, Snapshot: app.Snapshot{Name: name}})
	set := slices.DeleteFunc(slices.Clone(candidates), func(v app.StoredVolume) bool { return !slices.Contains(have.volumes, v.ID) })
	switch {
	case err != nil:
	case len(set) == 0:
		err = fmt.Errorf("snapshot %q %w: it was never taken, or has been deleted", name, app.ErrNotFound)
	case slices.ContainsFunc(set, func(v app.StoredVolume) bool { return !may(v.Owner()) }):
		err = fmt.Errorf("a volume of another project would be rolled back, too: ask an admin: %w", app.ErrForbidden)
	default:
		err = k.checkLimit(set, app.SnapshotReplaced)
	}

	if err != nil {
		return app.SnapshotSet{}, err
	}
	volumechanges.Expect(ctx, volumechanges.Goal{ID: set[0].ID, Epoch: set[0].Epoch + 1, Base: name})
	operations.FromContext(ctx).SetStep("Stopping the apps, and going back to " + name)
	if err := k.whileHeld(ctx, set, func() error { return commit(set) }); err != nil {
		return app.SnapshotSet{}, err
	}
	if err := k.awaitRollback(ctx, set); err != nil {
		return app.SnapshotSet{}, err
	}
	return setOf(name, set), nil
}

// awaitRollback waits until the cells of volumes have begun their new epochs.
func (k *Keeper) awaitRollback(ctx context.Context, set []app.StoredVolume) error {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()

	if err := k.volumes.WaitEpoch(ctx, idsOf(set)...); err != nil {
		return fmt.Errorf("the rollback is saved, but its cell hasn't carried it out yet; 'ltc volumes' says why: %w", err)
	}
	return nil
}

// whileHeld calls do when no instance uses the volumes, and keeps instances away until do returns.
func (k *Keeper) whileHeld(ctx context.Context, group []app.StoredVolume, do func() error) error {
	for _, v := range group {
		release, err := k.volumes.Hold(v.ID, "is being rolled back")
		if err != nil {
			return err
		}
		defer release()
	}

	for _, v := range group {
		if err := k.volumes.WaitFree(ctx, v.ID); err != nil {
			return err
		}
	}
	return do()
}

func (k *Keeper) emitEach(ctx context.Context, kind string, group []app.StoredVolume, text string) {
	for _, v := range group {
		k.emit(app.Event{
			Kind:    kind,
			App:     v.Owner(),
			Index:   app.NoIndex,
			Cell:    v.Cell,
			Actor:   app.ActorFromContext(ctx),
			Message: fmt.Sprintf("volume %s %s", v.VolumeKey, text),
		})
	}
}

func notFound(v app.StoredVolume, name string) error {
	return app.WithRemedies(fmt.Errorf("snapshot %.80q of volume %s %w", name, v.VolumeKey, app.ErrNotFound),
		app.NewRemedy("lists them", "volume", "snapshots", v.VolumeKey.String()))
}

func onCell(v app.StoredVolume, cell string) app.StoredVolume {
	v.Cell = cell
	return v
}

func idsOf(group []app.StoredVolume) (ids []string) {
	for _, v := range group {
		ids = append(ids, v.ID)
	}
	return ids
}

func setOf(name string, group []app.StoredVolume) app.SnapshotSet {
	set := app.SnapshotSet{Name: name}
	for _, v := range group {
		set.Volumes = append(set.Volumes, v.VolumeKey.String())
	}
	return set
}

func namesOf(group []app.StoredVolume) string {
	return strings.Join(setOf("", group).Volumes, ", ")
}

func ofKind(all []app.Snapshot, kind app.SnapshotKind) []app.Snapshot {
	return slices.DeleteFunc(slices.Clone(all), func(s app.Snapshot) bool { return s.Kind != kind })
}
