package volumetransfer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/store/volumebackup"
)

// watchInterval is how often the brain checks that the repositories are still there.
const watchInterval = 30 * time.Second

// OnBrain returns the name of the brain whose own disk has the backups, or "" if they are elsewhere.
func (b *Backups) OnBrain() string { return b.repos.OnBrain() }

// ChangeLocation carries out a valid request; see volumebackup.Store.Relocate. progress counts bytes.
func (b *Backups) ChangeLocation(ctx context.Context, r api.BackupLocationRequest, progress func(app.VolumeProgress)) error {
	defer func() { _, _ = b.List(ctx) }() // updates the times of the last backups; later callers of List get any error
	if r.StartOver {
		return b.repos.StartOver(ctx)
	}

	to, save, err := b.cfg.ResolveLocation(r)
	if err != nil {
		return err
	}
	return b.repos.Relocate(ctx, volumebackup.Relocation{To: to, NoCopy: r.NoCopy, Save: save, Progress: counting(progress)})
}

// ChangePassphrase gives all backups a new passphrase; see volumebackup.Store.ChangePassphrase. progress counts steps.
func (b *Backups) ChangePassphrase(ctx context.Context, passphrase string, progress func(app.VolumeProgress)) error {
	return b.repos.ChangePassphrase(ctx, passphrase, counting(progress))
}

func counting(progress func(app.VolumeProgress)) func(done, total int64) {
	return func(done, total int64) { progress(app.VolumeProgress{Done: done, Total: total}) }
}

// watchLocation calls volumebackup.Store.Watch until ctx is done.
func (b *Backups) watchLocation(ctx context.Context) {
	for backoff.Tick(ctx, watchInterval) {
		if err := b.repos.Watch(ctx); err != nil && ctx.Err() == nil {
			b.cfg.Log.Warn("can't maintain the repositories of backups", "err", err)
		}
	}
}

// missingRepositories returns a single problem for all repositories that have gone from the location, or none.
func (b *Backups) missingRepositories() []app.Problem {
	p := app.Problem{
		What:    "can't find the earlier backups",
		Rule:    app.AlertBackup,
		Command: "volume backups check --cluster",
		Advice:  "looks for them again, and reads them back",
	}

	var names []string
	for _, r := range b.repos.Repositories() {
		if !r.MissingSince.IsZero() {
			names = append(names, repositoryName(r.Project))
			p.Since = r.MissingSince
		}
	}
	if len(names) == 0 {
		return nil
	}
	if len(names) > 4 {
		names = append(names[:3], fmt.Sprintf("and %d more projects", len(names)-3))
	}

	p.Error = fmt.Sprintf("%s no longer has the backups of %s, so no new ones are made: mount its disk, or if they are gone for good, "+
		"run 'ltc volume backups location --start-over'", b.repos.Location(), strings.Join(names, ", "))
	return []app.Problem{p}
}
