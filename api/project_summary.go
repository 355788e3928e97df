package api

import (
	"time"

	"lattice/app"
)

// A ProjectSummary has what a list of projects shows besides the state of their apps.
type ProjectSummary struct {
	Name       string          `json:"name"`
	Parent     string          `json:"parent,omitempty"`  // set if the project is a fork
	Release    *ReleaseSummary `json:"release,omitempty"` // the newest release, whatever its result; nil if there is none
	Protection Protection      `json:"protection"`

	Failing []string `json:"failing,omitempty"` // the apps that answer most requests with a status of 500 or above, sorted
}

// A ReleaseSummary identifies a release, and gives its result.
type ReleaseSummary struct {
	ID        string           `json:"id"`
	Number    int              `json:"number,omitempty"` // 0 for a deploy that isn't a release
	State     app.ReleaseState `json:"state"`
	User      string           `json:"user"` // who started the deploy
	CreatedAt time.Time        `json:"created_at"`

	Commit string `json:"commit,omitempty"` // the full hash of the release's commit or checkout, if it has one
}

// Protection describes the least protected of a project's volumes and mounted directories.
type Protection struct {
	Level      ProtectionLevel `json:"level"`
	Data       string          `json:"data,omitempty"`       // the volume's name or the directory's path; empty without data
	LastBackup time.Time       `json:"last_backup,omitzero"` // of Data; zero if it has none
	Partial    bool            `json:"partial,omitempty"`    // other data of the project is protected better
}

// A ProtectionLevel says what is left of some data if its machine is lost.
type ProtectionLevel string

// Levels of protection, from the worst to the best.
const (
	ProtectionUnavailable ProtectionLevel = "unavailable"  // the data is missing, or its machine doesn't respond
	ProtectionNone        ProtectionLevel = "none"         // there is only the data itself
	ProtectionSnapshots   ProtectionLevel = "snapshots"    // there are only snapshots, which are on the same disk
	ProtectionRecovery    ProtectionLevel = "recovery"     // a database has point-in-time recovery, but no backup
	ProtectionOldBackup   ProtectionLevel = "old-backup"   // the last backup is more than 36 hours old
	ProtectionLocalBackup ProtectionLevel = "local-backup" // a recent backup is on the same machine
	ProtectionCopy        ProtectionLevel = "copy"         // another machine has a copy, but there is no recent backup
	ProtectionBackup      ProtectionLevel = "backup"       // a recent backup is elsewhere
	ProtectionFull        ProtectionLevel = "full"         // there is both a copy and a recent backup
	ProtectionExternal    ProtectionLevel = "external"     // the data is on a file server, which Lattice doesn't look after
	ProtectionNoData      ProtectionLevel = "no-data"      // the project stores nothing
)
