package volumes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"lattice/app"
	"lattice/internal/atomicfile"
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

// recordFormat is the format of a record, and of the layout of its image. An image has its own, because it can be moved to another cell.
const recordFormat = 1

func (d imageDir) readRecord() (rec record, err error) {
	data, err := os.ReadFile(d.record())
	if err := app.CheckFormat(d.record(), app.FormatOf(data), recordFormat); err != nil {
		return record{}, err
	}

	if err == nil && (json.Unmarshal(data, &rec) != nil || !rec.Key.IsValid()) {
		err = fmt.Errorf("%s is %w", d.record(), atomicfile.ErrDamaged)
	}
	if err != nil {
		return record{}, fmt.Errorf("the record of its image can't be read, so Lattice leaves the image alone: %w; "+
			"docs/concepts/volume-images.md says how to get the files out", err)
	}
	return rec, nil
}

func (d imageDir) writeRecord(rec record) error {
	return atomicfile.WriteJSON(d.record(), struct {
		app.FormatMarker
		record
	}{app.FormatMarker{Format: recordFormat}, rec})
}
