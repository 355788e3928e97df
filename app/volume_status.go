package app

import (
	"slices"
	"time"
)

// OldCopy is the age from which a copy of a volume counts as behind.
const OldCopy = time.Minute

// Pending describes the work that remains before v matches Policy, such as "is being copied to cell-2", or returns ""
// if no work remains.
func (v VolumeStatus) Pending() string {
	switch {
	case v.DropSnapshots && !v.Policy.Snapshots:
		return "is being turned into a plain directory"
	case !v.Policy.Snapshots || !v.Provisioned:
		return ""
	case v.CellUnavailable:
		return "is waiting for its cell " + v.Cell
	case v.Image == nil:
		return "is being converted"
	}

	hasEnough := len(v.CompleteCopies()) >= v.Policy.Copies
	for _, c := range v.CopyStatus {
		if c.CurrentAt.IsZero() && (c.Problem == "" || !hasEnough) {
			return "is being copied to " + c.Cell
		}
	}

	if len(v.CopyStatus) < v.Policy.Copies {
		return "is waiting for a cell that can keep a copy"
	}
	if v.Policy.AutoFailover && !v.Handover.Leased {
		return "is waiting for the lease that automatic failover needs"
	}
	return ""
}

// CompleteCopies returns the copies of v that a failover could use.
func (v VolumeStatus) CompleteCopies() []CopyStatus {
	return slices.DeleteFunc(slices.Clone(v.CopyStatus), func(c CopyStatus) bool { return c.CurrentAt.IsZero() })
}

// CountSnapshots returns how many snapshots v has on the primary cell.
func (v VolumeStatus) CountSnapshots() int {
	if v.Image == nil {
		return 0
	}
	return len(v.Image.Snapshots)
}

// A ReplacedVolume records the former identity of a volume that a restore has replaced.
type ReplacedVolume struct {
	Volume VolumeKey `json:"volume"` // the former name
	At     time.Time `json:"at"`     // when the volume was replaced; the same for all volumes of a restore
}

// SetAside returns v under a key that no app has, freeing the old key for another volume. The data, snapshots and
// settings are kept until a user deletes v.
func (v StoredVolume) SetAside(now time.Time) StoredVolume {
	v.Replaced = &ReplacedVolume{Volume: v.VolumeKey, At: now.UTC()}
	v.ComposeName = "" // or other projects would find it as an external volume
	v.Backups = nil
	if v.IsConverting() {
		v.Converting.Writer = WrittenByRestore // nobody records the directory's writers for it from now on
	}
	return v.Detached()
}

// InPlaceOf returns v with the names and the backup plan of old, the volume that v replaces. An unfinished conversion of old
// passes to v and can't be completed any more, because the volume and the directory differ now.
func (v StoredVolume) InPlaceOf(old StoredVolume) StoredVolume {
	v.VolumeKey = old.VolumeKey
	v.Before = old.Before
	v.ComposeName = old.ComposeName
	v.Directory = v.Directory || old.Directory
	v.Backups = old.Backups
	v.Replaced = nil
	v.Deleted = nil
	if old.IsConverting() {
		v.Directory = old.Directory // v's own earlier conversion doesn't complete this one
		v.Converting = old.Converting
		v.Converting.Writer = WrittenByRestore
	}
	return v
}

// IsSetAside reports whether v only exists so that a restore can be undone.
func (v VolumeStatus) IsSetAside() bool { return v.Replaced != nil && len(v.Apps) == 0 }
