package sessions

// KindSyncVolumes makes the primary of a group of volumes bring a copy up to date, including all user-visible
// snapshots. The primary reports the bytes sent as Control.Progress, and finally names a snapshot in Control.Synced.
// Both cells keep that snapshot until the next such session, or for ten minutes.
const KindSyncVolumes Kind = "sync-volumes"

// A VolumeSync holds the parameters of a KindSyncVolumes session.
type VolumeSync struct {
	ID    string `json:"id"`              // of any volume of the group
	Cell  string `json:"cell"`            // the cell with the copy to update
	Final bool   `json:"final,omitempty"` // first wait until no container uses the volumes
}
