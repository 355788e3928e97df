package app

import (
	"strings"
	"time"
)

// A volume with snapshots is a btrfs image. The image on the primary cell has the data that containers write to. Other
// cells may have copies, which are images with snapshots only.
//
// The history of a volume is a series of epochs. Each begins with a base snapshot, and has a single primary. A
// rollback, a move and a failover all do the same: the brain stores the next epoch, and the cells follow. No cell ever
// goes back to an earlier epoch.

// CopyInterval is the time between two updates of a volume's copies.
const CopyInterval = 5 * time.Second

// How long a lease lets the users of a volume with automatic failover run. A cell gets a long lease before Lattice
// stops.
const (
	LeaseDuration     = 5 * time.Second
	LongLeaseDuration = 2 * time.Minute
)

// A VolumeAssignment holds the brain's decisions about a volume with snapshots. The zero value is valid for any volume.
type VolumeAssignment struct {
	Epoch uint64 `json:"epoch,omitempty"` // counts rollbacks, moves and failovers
	Base  string `json:"base,omitempty"`  // the snapshot with which Epoch begins; empty in epoch 0

	Copies    []string `json:"copies,omitempty"`    // the cells that keep a copy
	Witnesses []string `json:"witnesses,omitempty"` // the primary needs a lease from any of these cells; empty: no lease is needed

	WitnessVersion uint64 `json:"witness_version,omitempty"` // identifies Witnesses, and is never used again

	// Fence identifies the failover attempt in progress, or is 0. Values are never reused. During the attempt, other
	// cells neither accept the primary's snapshots nor grant the primary leases.
	Fence uint64 `json:"fence,omitempty"`
}

// A DesiredVolume is a volume for which snapshots are enabled, or are being turned on or off. The same description goes
// to the primary, the copies, the witnesses and any other cell that has the volume.
type DesiredVolume struct {
	ID string `json:"id"` // StoredVolume.ID
	VolumeKey
	VolumeAssignment
	Primary string       `json:"primary"`         // StoredVolume.Cell
	Policy  VolumePolicy `json:"policy,omitzero"` // zero: turn the volume into a plain directory

	// Group is the same for volumes that an instance uses together, directly or through other volumes. The volumes of a
	// group share a cell, get their snapshots at the same moment and under the same name, and move and fail over
	// together.
	Group string `json:"group"`

	// Discard means that this cell's copy is no longer needed. The copy is deleted, unless some of the data exists
	// nowhere else.
	Discard bool `json:"discard,omitempty"`
	Stays   bool `json:"stays,omitempty"` // this cell is the primary and is draining, but can't hand the volume over

	// Inherited is set with Discard, and names the primary's permanent snapshots from earlier epochs.
	Inherited []string `json:"inherited,omitempty"`
}

// SnapshotKind says why a snapshot was taken.
type SnapshotKind string

// Kinds of snapshots. Only the first four are deleted automatically.
const (
	SnapshotTransient SnapshotKind = "transient" // for a copy or a backup; hidden from users
	SnapshotFork      SnapshotKind = "fork"      // while a fork is made; hidden from users, but sent to copies
	SnapshotScheduled SnapshotKind = "scheduled"
	SnapshotUpdate    SnapshotKind = "update"   // before a new revision first used the volume
	SnapshotManual    SnapshotKind = "manual"   // on request
	SnapshotReplaced  SnapshotKind = "replaced" // the data that a rollback replaced
	SnapshotStranded  SnapshotKind = "stranded" // a former primary's writes that reached no copy before a failover
)

// IsHidden reports whether snapshots of this kind only exist for as long as Lattice works with them.
func (k SnapshotKind) IsHidden() bool { return k == SnapshotTransient || k == SnapshotFork }

// IsPermanent reports whether snapshots of this kind follow the volume, and are only deleted by a user.
func (k SnapshotKind) IsPermanent() bool { return k == SnapshotManual || k == SnapshotReplaced }

// A Snapshot is the read-only content of a volume at a point in time.
type Snapshot struct {
	Name  string       `json:"name"` // unique in a volume, and the same for snapshots that were taken together
	Kind  SnapshotKind `json:"kind"`
	At    time.Time    `json:"at"`              // when the snapshot was taken, by the primary's clock
	Epoch uint64       `json:"epoch,omitempty"` // the epoch in which the snapshot was taken

	App      string `json:"app,omitempty"`      // for SnapshotUpdate: the app that was updated; empty for a ReleaseSnapshot
	Revision uint64 `json:"revision,omitempty"` // for SnapshotUpdate: the revision that was about to start
}

// SnapshotName returns the name of snapshots that are taken at a time, such as 20261224t033000000z.
func SnapshotName(at time.Time) string {
	return strings.ReplaceAll(at.UTC().Format(snapshotTimeLayout), ".", "")
}

// snapshotTimeLayout has a full stop, which names leave out, because package time only knows fractions after one.
const snapshotTimeLayout = "20060102t150405.000z"

// SnapshotTime returns the time in a result of SnapshotName or KeptSnapshotName, in UTC, to the millisecond. ok is false for other names.
func SnapshotTime(name string) (at time.Time, ok bool) {
	stamp, _, _ := strings.Cut(name, "-")
	fraction := strings.Index(snapshotTimeLayout, ".")
	if len(stamp) < fraction {
		return time.Time{}, false
	}
	at, err := time.Parse(snapshotTimeLayout, stamp[:fraction]+"."+stamp[fraction:])
	return at, err == nil
}

// A VolumeImage is the state of a volume with snapshots on a particular cell.
type VolumeImage struct {
	Epoch     uint64     `json:"epoch,omitempty"`     // the highest epoch that the cell has carried out
	Live      bool       `json:"live,omitempty"`      // the cell has writable data, as the primary of Epoch; false for a copy
	Snapshots []Snapshot `json:"snapshots,omitempty"` // the complete snapshots on the disk, oldest first

	// CurrentAt is the last time at which a copy is known to have been up to date with the primary, or zero for an
	// incomplete copy.
	CurrentAt time.Time `json:"current_at,omitzero"`

	ImageBytes int64 `json:"image_bytes,omitempty"` // the space used on the cell's disk, including all snapshots
}

// A VolumeFence reports that a cell has carried out VolumeAssignment.Fence: the fence is saved, the cell's snapshots of
// the volume no longer change, and all leases granted by the cell have ended.
type VolumeFence struct {
	ID    string `json:"id"`    // of the volume
	Fence uint64 `json:"fence"` // VolumeAssignment.Fence
}

// A VolumeLease is a primary's promise that, in Epoch, the users of a volume only run while the primary has a lease
// from a cell in Witnesses. The promise is saved and enforced by the kernel, and all leases from other cells have
// ended.
type VolumeLease struct {
	ID        string   `json:"id"`        // of the volume
	Epoch     uint64   `json:"epoch"`     // VolumeAssignment.Epoch
	Witnesses []string `json:"witnesses"` // VolumeAssignment.Witnesses

	WitnessVersion uint64 `json:"witness_version"` // VolumeAssignment.WitnessVersion
}

// A VolumeLapse reports that all leases that a witness has granted for a volume have ended.
type VolumeLapse struct {
	ID string    `json:"id"`          // of the volume
	At time.Time `json:"at,omitzero"` // when the last lease ended, by the witness's clock; zero if unknown

	InSync InSyncCopies `json:"in_sync,omitempty"` // as of the last lease; unlike At, this survives a restart of the witness
}

// InSyncCopies names the cells whose copies will be at most MaxFailoverLag behind when a lease ends, according to the primary. The
// value is the name of a transient snapshot: the cell has that one, or a later one.
type InSyncCopies map[string]string

// A CopyStatus is the state of a copy of a volume.
type CopyStatus struct {
	Cell      string    `json:"cell"`
	CurrentAt time.Time `json:"current_at,omitzero"` // VolumeImage.CurrentAt; zero for an incomplete copy
	Problem   string    `json:"problem,omitempty"`   // why the copy isn't being updated
}

// MaxSnapshots is how many snapshots of each kind a volume can have.
const MaxSnapshots = 100

// KeptSnapshotName returns the name of snapshots that users see. Each kind has different names.
func KeptSnapshotName(at time.Time, kind SnapshotKind) string {
	return SnapshotName(at) + "-" + string(kind)
}

// A SnapshotSet is a set of snapshots of several volumes, all with the same name.
type SnapshotSet struct {
	Name    string   `json:"name"`    // of the snapshots
	Volumes []string `json:"volumes"` // the names of the volumes, sorted

	Warnings []string `json:"warnings,omitempty"` // a sentence for each instance whose pre_snapshot hooks failed or couldn't run
}
