package sessions

import (
	"lattice/app"
)

// KindSnapshots carries out Request.Snapshots. Only the brain opens it. The cell answers with the IDs of some of the
// volumes, one in each frame on ChanStdout.
const KindSnapshots Kind = "snapshots"

// SnapshotAction is what a SnapshotOrder asks for.
type SnapshotAction string

// Actions of a SnapshotOrder.
const (
	TakeSnapshot   SnapshotAction = "take"
	DeleteSnapshot SnapshotAction = "delete"
	CloneSnapshot  SnapshotAction = "clone"   // make the volume New from the snapshot of the only volume
	FindSnapshot   SnapshotAction = "find"    // answer with the volumes that have the snapshot
	FindChanged    SnapshotAction = "changed" // answer with the volumes that differ from all their snapshots of its kind
)

// A SnapshotOrder tells a cell to do something with one snapshot of each of some volumes.
type SnapshotOrder struct {
	Action   SnapshotAction `json:"action"`
	Volumes  []string       `json:"volumes"`  // their IDs
	Snapshot app.Snapshot   `json:"snapshot"` // its name and kind

	// Together means that other cells take their snapshots at the same moment. The cell waits for them twice, before and
	// after it has paused the volumes' users: it sends an empty frame on ChanStdout, and goes on when it gets one on ChanStdin.
	Together bool `json:"together,omitempty"`

	New *app.VolumeTransfer `json:"new,omitempty"` // for CloneSnapshot
}
