package api

import (
	"net/url"
	"path"
	"strings"

	"lattice/app"
)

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

// BackupLocationRequest changes where backups go. Its files are absolute paths on the brains. An empty field means the default of
// the brain's option with that name, not the value that is in use.
type BackupLocationRequest struct {
	Location       string `json:"location,omitempty"`         // a directory, s3://BUCKET/PREFIX or sftp://USER@HOST[:PORT]/PATH
	S3Endpoint     string `json:"s3_endpoint,omitempty"`      // the URL of the S3 service
	S3Credentials  string `json:"s3_credentials,omitempty"`   // a file in the format of ~/.aws/credentials
	SFTPKey        string `json:"sftp_key,omitempty"`         // a file with a private SSH key
	SFTPKnownHosts string `json:"sftp_known_hosts,omitempty"` // a file with the server's host key
	NoCopy         bool   `json:"no_copy,omitempty"`          // leave the existing backups behind

	// S3AccessKeyID and S3SecretKey take the place of S3Credentials. The brain stores them encrypted, and never returns them.
	S3AccessKeyID string `json:"s3_access_key_id,omitempty" secret:"value"`
	S3SecretKey   string `json:"s3_secret_key,omitempty" secret:"value"` // the secret of S3AccessKeyID

	// StartOver keeps the location, and lets new repositories take the place of those that are missing. It excludes the other fields.
	StartOver bool `json:"start_over,omitempty"`
}

// Validate returns an app.ErrInvalid if the fields don't go together, a path is relative, or the location has a password.
func (r BackupLocationRequest) Validate() error {
	if r == (BackupLocationRequest{StartOver: true}) {
		return nil
	}
	if r.StartOver || r.Location == "" {
		return app.Invalid("give either a location with its options, or only --start-over")
	}

	if !path.IsAbs(r.Location) {
		u, err := url.Parse(r.Location)
		if err != nil || u.Host == "" || strings.Contains(u.User.String(), ":") {
			return app.Invalid("the location must be an absolute path, s3://BUCKET/PREFIX, or sftp://USER@HOST[:PORT]/PATH without a password")
		}
	}
	for _, file := range []string{r.S3Credentials, r.SFTPKey, r.SFTPKnownHosts} {
		if file != "" && !path.IsAbs(file) {
			return app.Invalid("the brain reads credentials and keys from files on its own machine: give their absolute paths")
		}
	}
	return r.validateS3Key()
}

func (r BackupLocationRequest) validateS3Key() error {
	const maxKeyBytes = 1024
	key := r.S3AccessKeyID + r.S3SecretKey
	isUnprintable := func(c rune) bool { return c < ' ' || c > '~' }
	switch {
	case key == "":
	case r.S3AccessKeyID == "" || r.S3SecretKey == "":
		return app.Invalid("give both the access key's ID and its secret")
	case r.S3Credentials != "":
		return app.Invalid("give either an access key or a file with credentials")
	case !strings.HasPrefix(r.Location, "s3://"):
		return app.Invalid("an access key is only for a location such as s3://BUCKET/PREFIX")
	case len(key) > maxKeyBytes || strings.ContainsFunc(key, isUnprintable):
		return app.Invalid("the access key is too long, or has unusual characters: copy it from your provider again")
	}
	return nil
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

	Targets map[string]app.VolumeKey `json:"-"` // set by the brain: the volumes of databases, by the names of their backups
}

// VolumeUndoRequest asks to put back a volume that a restore has replaced.
type VolumeUndoRequest struct {
	With []string `json:"with,omitempty"` // the IDs of other volumes to put back at the same moment
}

// A VolumeImport says which volume to make from an archive.
type VolumeImport struct {
	Volume  app.VolumeKey
	Cell    string // empty: the brain chooses
	Replace bool   // set an existing volume aside, as a restore does
}
