package volumes

import (
	"cmp"
	"slices"

	"lattice/app"
)

// A record is the durable state of an image.
type record struct {
	Key       app.VolumeKey    `json:"key"`
	Epoch     uint64           `json:"epoch"`
	Live      bool             `json:"live"`
	Snapshots []storedSnapshot `json:"snapshots,omitempty"` // sorted by epoch, then time
	Forks     []storedFork     `json:"forks,omitempty"`

	// Written is the btrfs.Info.Written of the live data just after the data was last snapshotted, or created from a
	// snapshot.
	Written uint64 `json:"written,omitempty"`

	// Switching is set during the last step of a conversion, in either direction. During that step, the volume is the
	// plain directory if that directory exists, and otherwise the image. Nothing may write to either until settle has
	// made that final.
	Switching bool `json:"switching,omitempty"`
}

// A storedSnapshot has a separate directory, which confines a stream, and lets a stream replace a snapshot of the same
// name.
type storedSnapshot struct {
	app.Snapshot
	Dir string `json:"dir"`
}

// snapshotIndex returns the index of a snapshot in r.Snapshots, or -1.
func (r record) snapshotIndex(name string) int {
	return slices.IndexFunc(r.Snapshots, func(s storedSnapshot) bool { return s.Name == name })
}

// without returns r without the snapshot of that name.
func (r record) without(name string) record {
	r.Snapshots = slices.DeleteFunc(slices.Clone(r.Snapshots), func(s storedSnapshot) bool { return s.Name == name })
	return r
}

// with returns r with another snapshot, which replaces one of the same name.
func (r record) with(s storedSnapshot) record {
	r.Snapshots = append(r.without(s.Name).Snapshots, s)
	slices.SortStableFunc(r.Snapshots, func(a, b storedSnapshot) int { return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), a.At.Compare(b.At)) })
	return r
}

func (r record) hasStranded() bool {
	return slices.ContainsFunc(r.Snapshots, func(s storedSnapshot) bool { return s.Kind == app.SnapshotStranded })
}
