package app

import (
	"strconv"
	"strings"
	"time"
)

// A VolumeTransfer says which volume a cell sends to the brain, or receives.
type VolumeTransfer struct {
	ID  string    `json:"id"`
	Key VolumeKey `json:"key"`

	// Pause lets containers keep the volume while it is sent, but they are paused. Otherwise the cell
	// waits until none uses it.
	Pause bool `json:"pause,omitempty"`

	Bytes int64 `json:"bytes,omitempty"` // for SessionMakeRoom: the size of the volume
}

// A VolumeBackup is a copy of a volume outside of the cells: a tar archive compressed with zstd, and
// this description as JSON beside it.
type VolumeBackup struct {
	Name         string    `json:"name"` // unique; also the archive's name, without .tar.zst
	Volume       VolumeKey `json:"volume"`
	At           time.Time `json:"at"`            // when it began
	Cell         string    `json:"cell"`          // where the volume was
	Bytes        int64     `json:"bytes"`         // of the volume, as it was last measured; 0: unknown
	ArchiveBytes int64     `json:"archive_bytes"` // size of the archive
	SHA256       string    `json:"sha256"`        // of the archive, in hexadecimal

	Problem string `json:"problem,omitempty"` // why nothing else is known of it: its description is damaged
}

// A VolumeProgress is how far a backup, a restore or a move is. Total is 0 if it is unknown.
type VolumeProgress struct {
	Done  int64 `json:"done"`  // bytes
	Total int64 `json:"total"` // bytes

	Backup *VolumeBackup `json:"backup,omitempty"` // the new one, when it is complete
	Cell   string        `json:"cell,omitempty"`   // where a moved or restored volume is now
}

// A VolumeBackupPlan says when to back up a volume.
type VolumeBackupPlan struct {
	Cron string `json:"cron"`           // as in Schedule, in UTC
	Keep int    `json:"keep,omitempty"` // how many backups to keep; 0: all
	Stop bool   `json:"stop,omitempty"` // stop the instances that use the volume instead of pausing them

	// Fields below are set by the brain.

	NextAt       time.Time `json:"next_at,omitzero"`       // when the next backup is due
	Error        string    `json:"error,omitempty"`        // why the last planned backup failed, until one succeeds
	FailingSince time.Time `json:"failing_since,omitzero"` // the first of the failures in a row
}

// ParseVolumeKey is the inverse of VolumeKey.String. Errors are ErrInvalid.
func ParseVolumeKey(text string) (VolumeKey, error) {
	var k VolumeKey
	owner, rest, own := strings.Cut(text, "/")
	if own {
		name, index, _ := strings.Cut(rest, "/")
		n, err := strconv.Atoi(index)
		if k = (VolumeKey{App: owner, Name: name, Index: n}); err != nil {
			k.Index = -1
		}
	} else {
		k.Name, k.Project = SplitName(text)
	}
	if !k.IsValid() {
		return k, Invalid("%s is not the name of a volume: use APP/NAME/INDEX, or NAME.PROJECT", quote(text))
	}
	return k, nil
}
