package app

import (
	"slices"
	"time"
)

// OldCopy is the age from which a copy of a volume counts as behind.
const OldCopy = time.Minute

// Pending says what has yet to happen until v is as its Policy says, such as "is being copied to cell-2". It's empty if nothing has.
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
	for _, c := range v.CopyStatus {
		if c.CurrentAt.IsZero() {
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

// CountSnapshots returns how many snapshots v has on its cell.
func (v VolumeStatus) CountSnapshots() int {
	if v.Image == nil {
		return 0
	}
	return len(v.Image.Snapshots)
}

// A ReplacedVolume says what a volume was until a restore took its place.
type ReplacedVolume struct {
	Volume VolumeKey `json:"volume"` // the name that it had
	At     time.Time `json:"at"`     // when it was replaced; the same for all volumes of one restore
}

// SetAside returns v under a key that no app has, so that another volume can take its place. It keeps its data, its snapshots and its
// settings until a user deletes it.
func (v StoredVolume) SetAside(now time.Time) StoredVolume {
	v.Replaced = &ReplacedVolume{Volume: v.VolumeKey, At: now.UTC()}
	v.ComposeName = "" // or other projects would find it as an external volume
	v.Backups = nil
	return v.Detached()
}

// InPlaceOf returns v with the names and the backup plan of the volume that it replaces.
func (v StoredVolume) InPlaceOf(old StoredVolume) StoredVolume {
	v.VolumeKey, v.Before = old.VolumeKey, old.Before
	v.ComposeName = old.ComposeName
	v.Directory = v.Directory || old.Directory
	v.Backups = old.Backups
	v.Replaced = nil
	return v
}

// IsSetAside reports whether v only exists so that a restore can be undone.
func (v VolumeStatus) IsSetAside() bool { return v.Replaced != nil && len(v.Apps) == 0 }
