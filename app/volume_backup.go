package app

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A VolumeTransfer says which volume a cell sends to the brain, or receives.
type VolumeTransfer struct {
	ID  string    `json:"id"`
	Key VolumeKey `json:"key"`

	// Pause pauses the containers that use the volume during the transfer. Otherwise the cell waits until the volume is
	// unused.
	Pause bool `json:"pause,omitempty"`

	Bytes   int64 `json:"bytes,omitempty"`    // for sessions.KindMakeRoom: the size of the volume
	AsImage bool  `json:"as_image,omitempty"` // for sessions.KindReceiveVolume: the new volume can have snapshots

	Part VolumePart `json:"part,omitempty"` // what is sent. Whoever makes a volume only heeds WithoutArchiveDir
}

// A VolumePart selects files of a volume.
type VolumePart string

// The parts of a volume.
const (
	WholeVolume       VolumePart = ""
	WithoutArchiveDir VolumePart = "without-archive"
	OnlyArchiveDir    VolumePart = "only-archive"
)

// Has reports whether the part includes a file or directory. name is clean, and relative to the volume, which itself is ".".
func (p VolumePart) Has(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	switch p {
	case WithoutArchiveDir:
		return top != ArchiveDir
	case OnlyArchiveDir:
		return top == ArchiveDir || name == "."
	}
	return true
}

// A VolumeBackup is a copy, kept outside the cells, of a volume, a mounted directory or the cluster's state. A backup
// is a snapshot in a restic repository. Backups made without restic are tar archives, each accompanied by this
// description as JSON.
type VolumeBackup struct {
	Name      string    `json:"name"`                // unique; also an archive's name, without .tar.zst
	Volume    VolumeKey `json:"volume"`              // zero for a directory and for the cluster's state
	Directory string    `json:"directory,omitempty"` // the path of a mounted directory on the cell
	State     bool      `json:"state,omitempty"`     // the backup holds the cluster's state, for 'lattice brain restore'
	At        time.Time `json:"at"`                  // when the backup began; the same for backups made together
	Cell      string    `json:"cell"`                // where the volume was
	Bytes     int64     `json:"bytes"`               // the last measured size of the volume; 0 if unknown

	Snapshot string `json:"snapshot,omitempty"` // restic's ID; empty for an archive
	Project  string `json:"project,omitempty"`  // whose repository has the snapshot; empty for the cluster's state
	// Plan names the plan that made the backup and will delete it: volume, project or cluster. Empty for a manual
	// backup.
	Plan string `json:"plan,omitempty"`

	// ProjectOwned means that the backup was made by a plan of the project's editors or, for an archive, by an editor.
	ProjectOwned bool `json:"project_owned,omitempty"`

	// Rights is a digest of the grant with which a directory was mounted. It is empty if the backup didn't record that.
	Rights string `json:"rights,omitempty"`

	Database DatabaseBackup `json:"database,omitzero"` // set if the volume was the current one of a managed database

	ArchiveBytes int64  `json:"archive_bytes,omitempty"` // size of an archive
	SHA256       string `json:"sha256,omitempty"`        // of an archive, in hexadecimal

	Problem string `json:"problem,omitempty"` // why nothing else is known about the backup, such as a damaged description
}

// Source names the data in b: a VolumeKey.String, a DirectoryName, or "the cluster's state".
func (b VolumeBackup) Source() string {
	switch {
	case b.State:
		return "the cluster's state"
	case b.Directory != "":
		return DirectoryName(b.Project, b.Cell, b.Directory)
	}
	return b.Volume.String()
}

// DirectoryName names a directory that apps of a project mount on a cell.
func DirectoryName(project, cell, dir string) string { return cell + ":" + dir + " of " + project }

// Owner returns a unique name in the project that b belongs to. For a backup without a project, the name is in a
// placeholder project that nobody has.
func (b VolumeBackup) Owner() string {
	switch {
	case b.Project != "" && !b.Volume.IsValid():
		return JoinName("", b.Project)
	case b.State || b.Problem != "":
		return JoinName("", "?")
	}
	return b.Volume.Owner()
}

// Named returns b with a name derived from the source and the time.
func (b VolumeBackup) Named() VolumeBackup {
	at := SnapshotName(b.At)
	switch {
	case b.State:
		b.Name = "cluster." + at
	case b.Directory != "":
		sum := sha256.Sum256([]byte(b.Source()))
		b.Name = fmt.Sprintf("%s.directory.x%x.%s", b.Project, sum[:4], at)
	default:
		b.Name = VolumeDir(at, b.Volume)
	}
	return b
}

// A VolumeProgress is the progress of a backup, a restore or a move. Total is 0 if unknown.
type VolumeProgress struct {
	Done  int64 `json:"done"`  // bytes
	Total int64 `json:"total"` // bytes

	Backup   *VolumeBackup `json:"backup,omitempty"`   // a newly completed backup
	Warning  string        `json:"warning,omitempty"`  // describes data left out of a backup
	Cell     string        `json:"cell,omitempty"`     // where a moved or restored volume is now
	Kept     []string      `json:"kept,omitempty"`     // the new names of the volumes that a restore has replaced
	Complete bool          `json:"complete,omitempty"` // all that was asked for is done

	// Switched has the volumes that databases ran on before a restore gave them another version.
	Switched []VolumeKey `json:"switched,omitempty"`
}

// ParseVolumeKey is the inverse of VolumeKey.String. Errors are ErrInvalid.
func ParseVolumeKey(text string) (VolumeKey, error) {
	var k VolumeKey
	owner, rest, own := strings.Cut(text, "/")
	if own {
		name, index, _ := strings.Cut(rest, "/")
		n, err := strconv.Atoi(index)
		k = VolumeKey{App: owner, Name: name, Index: n}
		if err != nil {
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
