package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A SavedMoment is a moment of which several volumes all have a backup, or all have a snapshot.
type SavedMoment struct {
	Name    string    // of the snapshots; for backups, the SnapshotName of At
	At      time.Time // when the first of them was taken
	Newer   []string  // the volumes that have a later one, which the others lack; sorted
	Without []string  // the volumes that have none that is old enough; sorted
}

// ChooseBackups returns the newest backups up to a time that show volumes at one moment. The zero time means no limit.
// candidates are the backups to choose from. Those of mounted directories and of volumes that no longer exist are returned
// if they are from that moment. The error is ErrNotFound if no backup is old enough, and ErrConflict if there is no common moment.
func ChooseBackups(volumes []VolumeStatus, candidates []VolumeBackup, until time.Time) (SavedMoment, []VolumeBackup, error) {
	usable := slices.DeleteFunc(slices.Clone(candidates), func(b VolumeBackup) bool { return b.Problem != "" || b.State })
	var all []savedState
	for _, b := range usable {
		if b.Directory == "" {
			all = append(all, savedState{b.standsFor(volumes), SnapshotName(b.At), b.At})
		}
	}

	p, err := chooseSavedMoment("backup", volumes, all, until)
	return p, slices.DeleteFunc(usable, func(b VolumeBackup) bool { return SnapshotName(b.At) != p.Name }), err
}

// BackupsOfUsedData returns backups without those that were made of data that was already kept, as version 0.3.0 did for the earlier
// versions of a database. The other backups of such a version are marked as database backups. It doesn't modify backups.
func BackupsOfUsedData(volumes []VolumeStatus, backups []VolumeBackup) (used []VolumeBackup) {
	kept := map[VolumeKey]VolumeStatus{}
	for _, v := range volumes {
		if !v.IsCurrent() && v.State != VolumeSpare {
			kept[v.VolumeKey] = v
		}
	}

	for _, b := range backups {
		v, isKept := kept[b.Volume]
		isSuccessor := func(other VolumeBackup) bool {
			_, isAlsoKept := kept[other.Volume]
			return other.Volume.App == b.Volume.App && !isAlsoKept && !other.At.After(b.At)
		}

		switch {
		case !isKept || b.Database.Template != "":
			used = append(used, b)
		case v.Replaced == nil && !slices.ContainsFunc(backups, isSuccessor):
			b.Database.Template = "unknown"
			used = append(used, b)
		}
	}
	return used
}

// standsFor returns the volume whose past b is. Each version of a database has its own volume, but all are the past of the current one.
func (b VolumeBackup) standsFor(volumes []VolumeStatus) VolumeKey {
	var ofApp []VolumeKey
	for _, v := range volumes {
		if v.Is(b.Volume) {
			return b.Volume
		}
		if v.App == b.Volume.App && v.IsCurrent() {
			ofApp = append(ofApp, v.VolumeKey)
		}
	}
	if b.Database.Template == "" || len(ofApp) != 1 {
		return b.Volume
	}
	return ofApp[0]
}

// ChooseSnapshot is like ChooseBackups, for snapshots. It passes over those that a rollback or a failover has left, so
// repeating a rollback doesn't undo it.
func ChooseSnapshot(volumes []VolumeStatus, until time.Time) (SavedMoment, error) {
	var all []savedState
	for _, v := range volumes {
		if v.Image == nil {
			continue
		}
		for _, s := range v.Image.Snapshots {
			if s.Kind == SnapshotManual || s.Kind == SnapshotScheduled || s.Kind == SnapshotUpdate {
				all = append(all, savedState{v.VolumeKey, s.Name, s.At})
			}
		}
	}
	return chooseSavedMoment("snapshot", volumes, all, until)
}

// NewerSnapshot decides between the snapshots of volumes and their backups from backupAt, which is zero if they have none. It returns
// their newest snapshot up to a time, if all have that and it's newer than the backups. Otherwise the backups are the better choice.
func NewerSnapshot(volumes []VolumeStatus, backupAt, until time.Time) (snapshot SavedMoment, isBetter bool) {
	snapshot, err := ChooseSnapshot(volumes, until)
	return snapshot, err == nil && len(snapshot.Without) == 0 && snapshot.At.After(backupAt)
}

// A savedState is a backup or a snapshot. Those that were taken together have the same moment.
type savedState struct {
	volume VolumeKey
	moment string
	at     time.Time
}

func chooseSavedMoment(noun string, volumes []VolumeStatus, all []savedState, until time.Time) (SavedMoment, error) {
	if len(all) == 0 {
		return SavedMoment{}, fmt.Errorf("a %s of these volumes was %w", noun, ErrNotFound)
	}

	// Each cell has its own clock, so a moment has the earliest time of its snapshots.
	slices.SortStableFunc(all, func(a, b savedState) int { return a.at.Compare(b.at) })
	var points []SavedMoment
	members := map[string][]string{} // the volumes of each moment
	for _, s := range all {
		isOldEnough := until.IsZero() || !s.at.After(until)
		if members[s.moment] == nil && isOldEnough {
			points = append(points, SavedMoment{Name: s.moment, At: s.at})
		}
		members[s.moment] = append(members[s.moment], s.volume.String())
	}
	if len(points) == 0 {
		oldest := all[0].at.In(until.Location()).Format(time.DateTime)
		return SavedMoment{}, fmt.Errorf("a %s from that time or earlier was %w: the oldest is from %s", noun, ErrNotFound, oldest)
	}

	newest := map[string]string{} // the moment, by volume
	for _, p := range points {
		for _, volume := range members[p.Name] {
			newest[volume] = p.Name
		}
	}

	wanted := map[string]bool{}
	for _, v := range volumes {
		wanted[v.VolumeKey.String()] = true
	}
	var required, without []string
	for _, volume := range slices.Sorted(maps.Keys(wanted)) {
		if newest[volume] == "" {
			without = append(without, volume)
		} else {
			required = append(required, volume)
		}
	}

	for _, p := range slices.Backward(points) {
		lacks := func(volume string) bool { return !slices.Contains(members[p.Name], volume) }
		if !slices.ContainsFunc(required, lacks) {
			p.Without = without
			p.Newer = slices.DeleteFunc(required, func(volume string) bool { return newest[volume] == p.Name })
			return p, nil
		}
	}
	return SavedMoment{}, Conflict("%s have no %ss from the same moment: name one app or volume at a time",
		strings.Join(required, ", "), noun)
}
