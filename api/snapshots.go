package api

// A SnapshotRequest names further volumes that get a snapshot at the same moment, or are rolled back along with the first.
type SnapshotRequest struct {
	With []string `json:"with,omitempty"` // the IDs of the further volumes; volumes that an instance uses together are always included
}

// A SnapshotCloneRequest asks for a new volume with the content of a snapshot.
type SnapshotCloneRequest struct {
	Volume string `json:"volume"` // APP/NAME/INDEX or NAME.PROJECT, which must not exist
}
