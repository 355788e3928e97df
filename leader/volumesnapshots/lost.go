package volumesnapshots

import (
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A lostSnapshot is a snapshot that a restore needs, and that was deleted.
type lostSnapshot struct {
	volume app.VolumeStatus
	name   string
}

// lostSnapshots returns the deleted ones of these snapshots. Only the first that has a volume's data counts. A volume that is moving, or
// whose cell is down, has lost none: restore waits for it, and checks it then.
func (k *Keeper) lostSnapshots(all []app.ReleaseSnapshot) (lost []lostSnapshot) {
	for _, v := range k.volumes.List() {
		i := slices.IndexFunc(all, func(s app.ReleaseSnapshot) bool { return s.ItemFor(v) != "" })
		needsSnapshot := i >= 0 && all[i].ItemFor(v) == v.ID && v.IsCurrent()
		isPlainDirectory := v.Image == nil && !v.Policy.Snapshots // turning snapshots off has deleted them all
		if needsSnapshot && (isSettled(v) || isPlainDirectory) && !k.hasSnapshot(v.StoredVolume, all[i].Name) {
			lost = append(lost, lostSnapshot{v, all[i].Name})
		}
	}
	return lost
}

// replaceLost returns the snapshots without the volumes that have lost theirs, and with their moments for the databases among those.
// lost has the ones that nothing replaces. It doesn't modify all.
func (k *Keeper) replaceLost(all []app.ReleaseSnapshot) (left []app.ReleaseSnapshot, lost []lostSnapshot) {
	left = slices.Clone(all)
	for _, l := range k.lostSnapshots(all) {
		at, canRewind := k.momentOf(l)
		if !canRewind {
			lost = append(lost, l)
		}

		// A later snapshot of the volume, or a later moment, would have the data that the restore is meant to undo.
		for i, s := range left {
			left[i] = s.Only(func(item string) bool { return item != s.ItemFor(l.volume) })
			if canRewind && s.Name == l.name {
				left[i] = left[i].WithDatabase(l.volume.App, at)
			}
		}
	}
	return left, lost
}

// momentOf returns the time of a snapshot, by its cell's clock. canRewind means that a database's archive has that time.
func (k *Keeper) momentOf(l lostSnapshot) (at time.Time, canRewind bool) {
	at, hasTime := app.SnapshotTime(l.name)
	at = k.timeOn(l.volume.Cell, at).Truncate(time.Millisecond)
	return at, hasTime && k.databases.CanRewind(l.volume.VolumeKey) && k.databases.CheckMoment(l.volume.App, at) == nil
}

// errLost returns an app.ErrInvalid that refuses a restore. It has the given remedies, followed by a way back for each volume.
func (k *Keeper) errLost(lost []lostSnapshot, remedies []app.Remedy) error {
	var reasons []string
	for _, l := range lost {
		name := l.volume.VolumeKey.String()
		reasons = append(reasons, name+" no longer has the snapshot "+l.name)

		remedy := app.NewRemedy("lists the snapshots that it still has", "volume", "snapshots", name)
		if at, canRewind := k.momentOf(l); canRewind {
			moment := at.Format(time.RFC3339Nano)
			remedy = app.NewRemedy("takes its data back to the same moment", "database", "restore", l.volume.App, "--at", moment)
		}
		remedies = append(remedies, remedy)
	}
	return app.WithRemedies(app.Invalid("nothing was rolled back, because %s", strings.Join(reasons, ", and ")), remedies...)
}
