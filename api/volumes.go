package api

import "lattice/app"

// VolumeBackupRequest asks for a backup of a volume.
type VolumeBackupRequest struct {
	app.BackupOptions

	// OrArchive makes an unencrypted archive instead, if restic or the passphrase is missing.
	OrArchive bool `json:"or_archive,omitempty"`
}

// BackupRequest asks for backups of several volumes.
type BackupRequest struct {
	app.BackupScope
	Volumes []string `json:"volumes,omitempty"` // in place of a project or the cluster: the IDs of volumes
	Apps    []string `json:"apps,omitempty"`    // the apps whose mounted directories to back up along with Volumes
	app.BackupOptions
}

// BackupPlanRequest sets when a project or the cluster is backed up.
type BackupPlanRequest struct {
	app.BackupScope
	Plan app.VolumeBackupPlan `json:"plan"` // an empty schedule ends the plan
}

// BackupPassphrase is the passphrase of all backups. By sending the passphrase, the user confirms having saved a copy
// elsewhere.
type BackupPassphrase struct {
	Passphrase string `json:"passphrase"` // a single line of at least 12 characters
}

// VolumeMoveRequest asks for a volume on another cell.
type VolumeMoveRequest struct {
	Cell string `json:"cell"` // ID of the new cell
}

// VolumeRestoreRequest asks for a volume from a backup.
type VolumeRestoreRequest struct {
	Volume string `json:"volume,omitempty"` // APP/NAME/INDEX or NAME.PROJECT; empty: the volume that was backed up
	Cell   string `json:"cell,omitempty"`   // empty: where the volume is, or was

	With     []string `json:"with,omitempty"`      // other backups to restore at the same moment, each to the original volume
	OnlyLost bool     `json:"only_lost,omitempty"` // refuse to replace a volume that still exists on the cell

	// DeleteCurrent deletes the replaced volumes with their snapshots. By default, the volumes are kept under other
	// names.
	DeleteCurrent bool `json:"delete_current,omitempty"`
}

// VolumeUndoRequest asks to put back a volume that a restore has replaced.
type VolumeUndoRequest struct {
	With []string `json:"with,omitempty"` // the IDs of other volumes to put back at the same moment
}
