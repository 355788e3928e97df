package brain

import (
	"context"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/leader/restores"
	"lattice/leader/volumetransfer"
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
	place.Brain = l.node

	repositories, err := volumebackup.Open(place, l.store)
	if err != nil {
		return err
	}

	l.backups, err = volumetransfer.OpenBackups(volumetransfer.BackupConfig{
		Copier:           l.volumes,
		Repositories:     repositories,
		Store:            l.store,
		Emit:             l.journal.Emit,
		Log:              log,
		Operations:       l.operations,
		ResolveLocation:  l.resolveBackupLocation,
		DescribeDatabase: func(key app.VolumeKey) app.DatabaseBackup { return l.databases.Describe(key) },
		CheckForkAt:      func(key app.VolumeKey, at time.Time) (bool, error) { return l.databases.CheckForkAt(key, at) },
		WriteState: func(ctx context.Context, w io.Writer) ([]string, error) {
			return backup.WriteState(ctx, l.cfg, l.version, l.store.Snapshot, w)
		},
	})
	return err
}

// resolveBackupLocation implements volumetransfer.BackupConfig.ResolveLocation.
func (l *leader) resolveBackupLocation(r api.BackupLocationRequest) (volumebackup.Config, func() error, error) {
	options := backup.LocationOptions(volumebackup.Config{
		Location:       r.Location,
		S3Endpoint:     r.S3Endpoint,
		S3Credentials:  r.S3Credentials,
		SFTPKey:        r.SFTPKey,
		SFTPKnownHosts: r.SFTPKnownHosts,
	})
	given := maps.Clone(options)
	maps.DeleteFunc(given, func(_, value string) bool { return value == "" })

	cfg, err := l.shared.own.WithClusterOptions(given)
	if err != nil {
		return volumebackup.Config{}, nil, app.Invalid("%v", err)
	}

	to := backup.Location(cfg)
	to.S3Key = volumebackup.S3Key{ID: r.S3AccessKeyID, Secret: r.S3SecretKey}
	return to, func() error { return l.setOptions(options) }, nil
}

// checkVolumeBackups warns if backups of volumes stay on the disk of whichever brain leads when they are made.
func (l *leader) checkVolumeBackups() []app.Finding {
	if brains, _ := l.quorum.Brains(); len(brains) < 2 || len(l.sched.Volumes().List()) == 0 || l.backups.OnBrain() == "" {
		return nil
	}
	return []app.Finding{{
		Check: "volume backups",
		State: app.FindingWarning,
		Message: fmt.Sprintf("each backup is only in %s on the brain that was the leader when it was made, and only the leader's are listed",
			l.backups.Status().Location),
		Fix: "move them to S3, SFTP or a network file system with 'ltc volume backups location LOCATION'",
	}}
}

// restorer must be called after the backups and the databases are open.
func (l *leader) restorer() restores.Restorer {
	// The forks are opened after the first restorer is made.
	forks := func() restores.Forks { return l.forks }
	return restores.Restorer{Scheduler: l.sched, Backups: l.backups, Databases: l.databases, Forks: forks}
}
