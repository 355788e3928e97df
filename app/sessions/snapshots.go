package sessions

import (
	"lattice/app"
)

// KindSnapshots carries out Request.Snapshots, and is opened only by the brain. The cell answers with the IDs of some
// of the volumes, each in a separate frame on ChanStdout. Each frame on ChanStderr is a warning for the user.
const KindSnapshots Kind = "snapshots"

// A SnapshotAction is the action that a SnapshotOrder requests.
type SnapshotAction string

// Actions of a SnapshotOrder.
const (
	TakeSnapshot   SnapshotAction = "take"
	DeleteSnapshot SnapshotAction = "delete"
	CloneSnapshot  SnapshotAction = "clone"   // make the volume New from the snapshot of the only volume
	ForkSnapshot   SnapshotAction = "fork"    // like clone, but New shares the image and its blocks
	FindSnapshot   SnapshotAction = "find"    // answer with the volumes that have the snapshot
	FindChanged    SnapshotAction = "changed" // answer with the volumes that may differ from all their snapshots of the given kind
)

// A SnapshotOrder tells a cell to perform an action on a snapshot of each listed volume.
type SnapshotOrder struct {
	Action   SnapshotAction `json:"action"`
	Volumes  []string       `json:"volumes"`  // the IDs of the volumes
	Snapshot app.Snapshot   `json:"snapshot"` // the snapshot's name and kind

	// Together means that other cells take their snapshots at the same moment. The cells synchronize twice, before and
	// after pausing the volumes' users: each cell sends an empty frame on ChanStdout, and waits for an empty frame on
	// ChanStdin.
	Together bool `json:"together,omitempty"`

	New *app.VolumeTransfer `json:"new,omitempty"` // for CloneSnapshot and ForkSnapshot
}
