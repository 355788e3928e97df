package volumetransfer

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"lattice/api"
	"lattice/app"
)

// Archive saves a volume as an archive if restic or the passphrase is missing. Otherwise the result is the zero value.
func (b *Backups) Archive(ctx context.Context, id string) (app.VolumeBackup, error) {
	if err := b.refuseInFork("", nil, id); err != nil || b.repos.Ready() == nil {
		return app.VolumeBackup{}, err
	}
	backup, err := b.archive(ctx, id, app.VolumeBackupPlan{ProjectOwned: !app.PrincipalFromContext(ctx).IsAdmin()})
	sources := b.sources(api.BackupRequest{Volumes: []string{id}})
	fail(sources, err)
	b.recordResults(sources, ctx.Err() == nil)
	return backup, err
}

// archive pauses or stops the users of a volume for as long as it takes.
func (b *Backups) archive(ctx context.Context, id string, p app.VolumeBackupPlan) (backup app.VolumeBackup, err error) {
	v, err := b.vc.volumes.Find(id, app.VolumeKey{})
	if err != nil {
		return backup, err
	}

	backup = app.VolumeBackup{Volume: v.VolumeKey, At: time.Now().UTC(), Cell: v.Cell, Bytes: b.vc.measure(ctx, v)}.Named()
	backup.ProjectOwned = p.ProjectOwned
	if p.Stop {
		release, err := b.holdAll(ctx, []string{id}, "is being backed up")
		if err != nil {
			return backup, err
		}
		defer release()
	}

	t := app.VolumeTransfer{Pause: !p.Stop, Part: app.WithoutArchiveDir}
	err = b.vc.send(ctx, v, t, func(app.VolumeProgress) {}, func(r io.Reader) error {
		backup, err = b.repos.SaveArchive(ctx, backup, r)
		return err
	})
	return backup, err
}

// archiveAsPlanned carries out a plan in a cluster that has no passphrase yet. Only an admin can choose one, and backups must not
// stop until then.
func (b *Backups) archiveAsPlanned(ctx context.Context, s *source) error {
	if _, err := b.archive(ctx, s.volumeID, s.retention); err != nil {
		return err
	}

	all, err := b.List(ctx)
	all = slices.DeleteFunc(all, func(other app.VolumeBackup) bool {
		return other.Volume != s.Volume || other.Snapshot != "" || other.ProjectOwned != s.retention.ProjectOwned
	})
	for _, old := range s.retention.Surplus(all) {
		failure := b.repos.Remove(ctx, old, false)
		err = cmp.Or(err, failure)
	}
	return err
}
