package brain

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"lattice/app"
	"lattice/node/leader/volumetransfer"
	"lattice/node/replica/backup"
	"lattice/store/volumebackup"
)

// openBackups prepares backups. It doesn't connect to their location yet.
func (l *leader) openBackups() error {
	log := l.log.With("part", "backups")
	place := backup.Location(l.cfg)
	place.Disk = l.disk
	place.CacheDir = filepath.Join(l.cfg.DataDir, "backup-cache")
	place.Log = log

	repositories, err := volumebackup.Open(place, l.store)
	if err != nil {
		return err
	}

	l.backups, err = volumetransfer.OpenBackups(volumetransfer.BackupConfig{
		Copier: l.volumes, Repositories: repositories, Store: l.store, Emit: l.journal.Emit, Log: log,
		WriteState: func(ctx context.Context, w io.Writer) ([]string, error) {
			return backup.WriteState(ctx, l.cfg, l.version, l.store.Snapshot, w)
		},
	})
	return err
}

// checkVolumeBackups warns if backups of volumes stay on the disk of whichever brain leads when they are made.
func (l *leader) checkVolumeBackups() []app.Finding {
	if brains, _ := l.quorum.Brains(); len(brains) < 2 || len(l.sched.Volumes().List()) == 0 || volumebackup.IsShared(l.cfg.VolumeBackups) {
		return nil
	}
	return []app.Finding{{
		Check: "volume backups", State: app.FindingWarning,
		Message: fmt.Sprintf("each backup is only in %s on the brain that led when it was made, and only the leader's are listed",
			l.cfg.VolumeBackups),
		Fix: "give every brain --volume-backups with S3, SFTP or a network file system, and copy the existing files there",
	}}
}
