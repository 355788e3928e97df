package api

// VolumeBackupRequest asks for a backup of a volume.
type VolumeBackupRequest struct {
	Stop bool `json:"stop,omitempty"` // stop the instances that use the volume instead of pausing them
}

// VolumeMoveRequest asks for a volume on another cell.
type VolumeMoveRequest struct {
	Cell string `json:"cell"` // ID of the new cell
}

// VolumeRestoreRequest asks for a volume from a backup.
type VolumeRestoreRequest struct {
	Volume string `json:"volume,omitempty"` // APP/NAME/INDEX or NAME.PROJECT; empty: the one that was backed up
	Cell   string `json:"cell,omitempty"`   // empty: where the volume is, or was
}
