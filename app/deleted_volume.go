package app

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// KeepDeletedFor is how long the data of a deleted volume can be brought back, unless it has to give way earlier.
const KeepDeletedFor = 7 * 24 * time.Hour

// A Deletion says that a user has deleted a volume whose data is still kept. The volume is set aside, and only the list of kept data
// shows it. Nothing can mount it.
type Deletion struct {
	ExpiresAt time.Time `json:"expires_at,omitzero"` // zero: never, because a restored brain can't tell whether it was brought back
	StoreID   string    `json:"store_id"`            // of the brain's store that has made or confirmed the deletion

	// Editors identifies the users and tokens that could read the data. The name of its project may be given to other people later.
	Editors []string `json:"editors,omitempty"`

	ForkOf string `json:"fork_of,omitempty"` // the parent, if the volume was in a fork

	Database DatabaseBackup `json:"database,omitzero"`  // what can run on the data, if it was a managed database's
	WasKept  bool           `json:"was_kept,omitempty"` // other data had already taken its place

	// The volume gets these fields back.
	Before      VolumeKey         `json:"before,omitzero"`
	ComposeName string            `json:"compose_name,omitempty"` // such as shop_data
	Backups     *VolumeBackupPlan `json:"backups,omitempty"`
	Replaced    *ReplacedVolume   `json:"replaced,omitempty"`
}

// EditorID returns what stands for who in Deletion.Editors.
func (who Principal) EditorID() string { return cmp.Or(who.ID, "name:"+who.Name) }

// SoftDeleted returns v as it is kept after its deletion. d has the facts that v doesn't know.
func (v StoredVolume) SoftDeleted(d Deletion, now time.Time) StoredVolume {
	d.ExpiresAt = now.UTC().Add(KeepDeletedFor)
	d.WasKept = d.WasKept || v.Replaced != nil
	d.Before = v.Before
	d.ComposeName = v.ComposeName
	d.Backups = v.Backups
	d.Replaced = v.Replaced

	// 'down --volumes' removes a service first, which detaches its anonymous volumes.
	if v.IsAnonymous() && v.Replaced == nil {
		name, project := SplitName(v.App)
		v.App = JoinName(strings.TrimSuffix(name, v.detachedSuffix()), project)
	}

	// Its name differs from the one that a restore would give it, so that its cell can tell a restored brain whether it's deleted.
	key := StoredVolume{ID: v.ID + " deleted", VolumeKey: v.VolumeKey}.Detached().VolumeKey
	v = v.SetAside(now)
	v.VolumeKey = key
	v.Deleted = &d
	return v
}

// Undeleted returns the deleted volume v under its former name. current is the volume that has this name now, or the zero value.
func (v StoredVolume) Undeleted(current StoredVolume) StoredVolume {
	d := v.Deleted
	place := current
	if current.ID == "" {
		place = StoredVolume{VolumeKey: v.Replaced.Volume, Before: d.Before}
	}
	place.ComposeName = cmp.Or(place.ComposeName, d.ComposeName)
	place.Backups = cmp.Or(place.Backups, d.Backups)

	v = v.InPlaceOf(place)
	v.Replaced = d.Replaced
	return v
}

// IsDeleted reports whether v is a deleted volume whose data is still kept.
func (v StoredVolume) IsDeleted() bool { return v.Deleted != nil && !v.Removing }

// IsHiddenFrom reports whether v is a deleted volume that who may neither see, nor bring back, nor delete for good.
func (v StoredVolume) IsHiddenFrom(who Principal) bool {
	if !v.IsDeleted() || who.IsAdmin() {
		return false
	}
	return !who.CanEdit() || !who.Sees(v.Owner()) || !slices.Contains(v.Deleted.Editors, who.EditorID())
}

// deletedTogetherWithin is how far apart the deletions of one command can be. 'down --volumes' sends a request for each volume.
const deletedTogetherWithin = 30 * time.Second

// DeletedWith returns the deleted volume v, and those of all that were deleted together with it and can come back at the same time.
func DeletedWith(v VolumeStatus, all []VolumeStatus) []VolumeStatus {
	together := []VolumeStatus{v}
	if v.Deleted.WasKept {
		return together
	}

	apart := func(o VolumeStatus) time.Duration { return o.Replaced.At.Sub(v.Replaced.At).Abs() }
	for _, other := range all {
		canReturn := other.IsDeleted() && !other.Deleted.WasKept && other.State != VolumeLost
		if !canReturn || ProjectOf(other.Owner()) != ProjectOf(v.Owner()) || apart(other) > deletedTogetherWithin {
			continue
		}

		// Of two deletions in quick succession, such as a fork's refresh and its removal, the closer one has the matching data.
		switch i := slices.IndexFunc(together, func(o VolumeStatus) bool { return o.Replaced.Volume == other.Replaced.Volume }); {
		case i < 0:
			together = append(together, other)
		case apart(other) < apart(together[i]):
			together[i] = other
		}
	}
	return together
}

func keptDeleted(v VolumeStatus, all []VolumeStatus) KeptData {
	k := KeptData{
		Name:      v.VolumeKey.String(),
		Owner:     v.Owner(),
		From:      v.Replaced.Volume.String(),
		Origin:    KeptByDeletion,
		At:        v.Replaced.At,
		ExpiresAt: v.Deleted.ExpiresAt,
		Bytes:     v.Bytes,
		Image:     v.Deleted.Database.Image,
		ForkOf:    v.Deleted.ForkOf,
	}
	k.Delete = NewRemedy("deletes it", "volume", "remove", k.Name, "--purge")

	// The brain can't tell data that has given way while it was down from data on a disk that isn't mounted.
	if v.State == VolumeLost {
		k.ExpiresAt = time.Time{}
		k.WayBack.Effect = "none: cell " + v.Cell + " no longer has the data, probably because its disk needed the room"
		return k
	}

	k.VolumeIDs = []string{v.ID}
	k.WayBack = NewRemedy("brings it back", "volume", "restore", "--undo", k.Name)
	for _, other := range DeletedWith(v, all)[1:] {
		k.WayBack.Command = append(k.WayBack.Command, other.VolumeKey.String())
		k.VolumeIDs = append(k.VolumeIDs, other.ID)
	}
	return k
}

// An ExpendableVolume is a deleted volume that its cell may delete for good when the disk is short of room.
type ExpendableVolume struct {
	ID        string    `json:"id"`
	Key       VolumeKey `json:"key"`        // the name for its directory, so that a brain without records can tell it from its successor
	Project   string    `json:"project"`    // for a fork, its parent
	DeletedAt time.Time `json:"deleted_at"` // the oldest of a project gives way first
}

// protectedPercent is the part of a disk that the deleted data of all projects can keep, whatever other projects write.
const protectedPercent = 5

// A DiskUse describes a cell's disk for NextToGiveWay.
type DiskUse struct {
	Total, Free int64 // bytes
	Volumes     []ReportedVolume
	Projects    []string // that have instances on the cell
}

// NextToGiveWay returns the ID of the deleted volume that a short disk loses next, or "" if none may go. That is the oldest one of
// the project with the most deleted data. Others can't push a project below its equal share of protectedPercent, so that share only
// goes if the project is alone on the cell, or has filled the disk itself.
func NextToGiveWay(disk DiskUse, expendable []ExpendableVolume) string {
	deleted := map[string]int64{}
	held := map[string]int64{}
	oldest := map[string]ExpendableVolume{}
	for _, project := range disk.Projects {
		held[project] = 0
	}

	for _, v := range disk.Volumes {
		i := slices.IndexFunc(expendable, func(e ExpendableVolume) bool { return e.ID == v.ID })
		if i < 0 {
			held[ProjectOf(v.Owner())] += v.Bytes
			continue
		}

		e := expendable[i]
		deleted[e.Project] += v.Bytes
		held[e.Project] += v.Bytes
		if first, exists := oldest[e.Project]; !exists || e.DeletedAt.Before(first.DeletedAt) {
			oldest[e.Project] = e
		}
	}

	var candidates []ExpendableVolume
	for project, bytes := range deleted {
		isOverShare := bytes > disk.Total/100*protectedPercent/int64(len(deleted))
		hasFilledDisk := held[project] >= (disk.Total-disk.Free)/2
		if isOverShare || hasFilledDisk || len(held) == 1 {
			candidates = append(candidates, oldest[project])
		}
	}
	if len(candidates) == 0 {
		return ""
	}

	return slices.MinFunc(candidates, func(a, b ExpendableVolume) int {
		return cmp.Or(cmp.Compare(deleted[b.Project], deleted[a.Project]), a.DeletedAt.Compare(b.DeletedAt), cmp.Compare(a.ID, b.ID))
	}).ID
}
