package sessions

// KindSyncVolumes makes the primary of a group of volumes bring one copy up to date, with all snapshots that users see.
// It reports the bytes that it has sent as Control.Progress, and in the end Control.Synced. Both cells keep
// that snapshot until the next such session, or for ten minutes.
const KindSyncVolumes Kind = "sync-volumes"

// A VolumeSync says what a KindSyncVolumes does.
type VolumeSync struct {
	ID    string `json:"id"`              // of any volume of the group
	Cell  string `json:"cell"`            // one of its Copies
	Final bool   `json:"final,omitempty"` // first wait until no container uses the volumes
}
