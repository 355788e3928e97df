package app

import (
	"strings"
	"time"
)

// A volume with snapshots is a btrfs image. On one cell, its primary, the image has the data that containers write to. Other
// cells may have copies, which are images with snapshots only.
//
// The history of a volume is a series of epochs. Each begins with a snapshot, its base, and has one primary. A rollback, a move
// and a failover all do the same: the brain stores the next epoch, and the cells follow. No cell ever goes back to an earlier one.

// CopyInterval is the time between two updates of a volume's copies.
const CopyInterval = 5 * time.Second

// How long a lease lets the users of a volume with automatic failover run. A cell gets a long one before Lattice stops.
const (
	LeaseDuration     = 5 * time.Second
	LongLeaseDuration = 2 * time.Minute
)

// A VolumeAssignment is what the brain has decided about a volume with snapshots. The zero value is valid for any volume.
type VolumeAssignment struct {
	Epoch uint64 `json:"epoch,omitempty"` // counts rollbacks, moves and failovers
	Base  string `json:"base,omitempty"`  // the snapshot with which Epoch begins; empty in epoch 0

	Copies    []string `json:"copies,omitempty"`    // the cells that keep a copy
	Witnesses []string `json:"witnesses,omitempty"` // the cells from any of which the primary needs a lease; empty: it needs none

	WitnessVersion uint64 `json:"witness_version,omitempty"` // identifies Witnesses, and is never used again

	// Fence identifies an attempt to fail over, and is never used again; 0: there is none. Meanwhile other cells
	// neither accept the primary's snapshots nor grant it leases.
	Fence uint64 `json:"fence,omitempty"`
}

// A DesiredVolume is a volume that has snapshots, or should get or lose them. Its primary, its copies, its witnesses and any
// other cell that has it get the same.
type DesiredVolume struct {
	ID string `json:"id"` // StoredVolume.ID
	VolumeKey
	VolumeAssignment
	Primary string       `json:"primary"`         // StoredVolume.Cell
	Policy  VolumePolicy `json:"policy,omitzero"` // zero: turn it into a plain directory

	// Group is the same for volumes that an instance uses together, directly or through others. They are on one cell, get their
	// snapshots at one moment and under one name, and move and fail over together.
	Group string `json:"group"`

	Discard bool `json:"discard,omitempty"` // this cell's copy is no longer needed; it's deleted unless it has the only copy of anything
	Stays   bool `json:"stays,omitempty"`   // this cell is its primary and is draining, but can't give it away

	// Inherited is set with Discard. It names the permanent snapshots from earlier epochs that the primary has.
	Inherited []string `json:"inherited,omitempty"`
}

// SnapshotKind says why a snapshot was taken.
type SnapshotKind string

// Kinds of snapshots. Only the first three are deleted automatically.
const (
	SnapshotTransient SnapshotKind = "transient" // for a copy or a backup; users don't see it
	SnapshotScheduled SnapshotKind = "scheduled"
	SnapshotUpdate    SnapshotKind = "update"   // before a new revision first used the volume
	SnapshotManual    SnapshotKind = "manual"   // on request
	SnapshotReplaced  SnapshotKind = "replaced" // what a rollback has replaced
	SnapshotStranded  SnapshotKind = "stranded" // what a former primary had written and no copy got before a failover
)

// IsPermanent reports whether snapshots of this kind follow the volume, and are only deleted by a user.
func (k SnapshotKind) IsPermanent() bool { return k == SnapshotManual || k == SnapshotReplaced }

// A Snapshot is the read-only content of a volume at one moment.
type Snapshot struct {
	Name  string       `json:"name"` // unique in a volume, and the same for snapshots that were taken together
	Kind  SnapshotKind `json:"kind"`
	At    time.Time    `json:"at"`              // when it was taken, by the primary's clock
	Epoch uint64       `json:"epoch,omitempty"` // in which it was taken

	App      string `json:"app,omitempty"`      // for SnapshotUpdate: the app that was updated
	Revision uint64 `json:"revision,omitempty"` // for SnapshotUpdate: the revision that was about to start
}

// SnapshotName returns the name of snapshots that are taken at a time, such as 20261224t033000000z.
func SnapshotName(at time.Time) string {
	return strings.ReplaceAll(at.UTC().Format("20060102t150405.000z"), ".", "")
}

// A VolumeImage is the state of a volume with snapshots on one cell.
type VolumeImage struct {
	Epoch     uint64     `json:"epoch,omitempty"`     // the highest that the cell has carried out
	Live      bool       `json:"live,omitempty"`      // it has writable data, as the primary of Epoch; false: it's a copy
	Snapshots []Snapshot `json:"snapshots,omitempty"` // that are complete and on the disk, oldest first

	// CurrentAt is, for a copy, the last moment at which the primary is known to have had nothing newer. Zero: it's incomplete.
	CurrentAt time.Time `json:"current_at,omitzero"`

	ImageBytes int64 `json:"image_bytes,omitempty"` // what it takes of the cell's disk, with all snapshots
}

// A VolumeFence reports that a cell has carried out VolumeAssignment.Fence: it has saved that, its snapshots of the volume no longer
// change, and all leases that it has granted have ended.
type VolumeFence struct {
	ID    string `json:"id"`    // of the volume
	Fence uint64 `json:"fence"` // VolumeAssignment.Fence
}

// A VolumeLease is a primary's promise that, in Epoch, the users of a volume only run while it has a lease from one of Witnesses.
// It has saved that, its kernel enforces it, and all leases from other cells have ended.
type VolumeLease struct {
	ID        string   `json:"id"`        // of the volume
	Epoch     uint64   `json:"epoch"`     // VolumeAssignment.Epoch
	Witnesses []string `json:"witnesses"` // VolumeAssignment.Witnesses

	WitnessVersion uint64 `json:"witness_version"` // VolumeAssignment.WitnessVersion
}

// A VolumeLapse is a witness's report that all leases that it has granted for a volume have ended.
type VolumeLapse struct {
	ID string    `json:"id"`          // of the volume
	At time.Time `json:"at,omitzero"` // when the last one ended, by the witness's clock; zero: unknown
}

// A CopyStatus is the state of one copy of a volume.
type CopyStatus struct {
	Cell      string    `json:"cell"`
	CurrentAt time.Time `json:"current_at,omitzero"` // VolumeImage.CurrentAt; zero: it's incomplete
	Problem   string    `json:"problem,omitempty"`   // why it isn't updated
}

// MaxSnapshots is how many snapshots of each kind a volume can have.
const MaxSnapshots = 100

// KeptSnapshotName returns the name of snapshots that users see. Each kind has different names.
func KeptSnapshotName(at time.Time, kind SnapshotKind) string {
	return SnapshotName(at) + "-" + string(kind)
}

// A SnapshotSet is the snapshots of several volumes that have one name.
type SnapshotSet struct {
	Name    string   `json:"name"`    // of the snapshots
	Volumes []string `json:"volumes"` // their names, in order
}
