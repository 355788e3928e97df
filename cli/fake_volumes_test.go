package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
)

// fakeCopies keeps the descriptions of backups. Volumes stay where they are.
type fakeCopies struct {
	brain   *fakeBrain
	backups []app.VolumeBackup

	server.Backups // the rest is tested with a cluster
}

func (c *fakeCopies) volume(id string) (app.VolumeStatus, error) {
	for _, v := range c.brain.List() {
		if v.ID == id {
			return v, nil
		}
	}
	return app.VolumeStatus{}, fmt.Errorf("volume %q %w", id, app.ErrNotFound)
}

func (c *fakeCopies) BackUp(_ context.Context, r api.BackupRequest, progress func(app.VolumeProgress)) error {
	for _, id := range r.Volumes {
		v, err := c.volume(id)
		if err != nil {
			return err
		}

		progress(app.VolumeProgress{Done: 1, Total: 2})
		b := app.VolumeBackup{
			Name: fmt.Sprintf("%s-%t", app.VolumeDir("00000001", v.VolumeKey), r.Stop), Volume: v.VolumeKey, At: time.Unix(0, 0), Bytes: 1 << 20,
		}
		c.backups = append(c.backups, b)
		progress(app.VolumeProgress{Backup: &b})
	}

	return nil
}

func (c *fakeCopies) MoveVolume(_ context.Context, id, cell string, _ func(app.VolumeProgress)) error {
	v, err := c.volume(id)
	if err == nil && cell == "full" {
		err = fmt.Errorf("write volume %s: no space left on device", v.VolumeKey)
	}
	return err
}

type fakeRestores struct{ server.Restores } // the rest is tested with a cluster

func (fakeRestores) Restore(
	_ context.Context, _ []app.VolumeBackup, r api.VolumeRestoreRequest, _ server.AppCheck, _ func(app.VolumeProgress),
) (app.VolumeProgress, error) {
	if r.Volume == "copy.shop/data/0" && r.Cell == "" {
		return app.VolumeProgress{Cell: "cell-7"}, nil
	}
	return app.VolumeProgress{Cell: "cell-1", Kept: []string{"redis-0a1b2c3d.shop/data/0"}}, nil
}

func (c *fakeCopies) PlanVolume(context.Context, string, app.VolumeBackupPlan) error { return nil }

func (c *fakeCopies) Status() app.BackupStatus {
	return app.BackupStatus{Passphrase: true, Location: "/backups"}
}

func (c *fakeCopies) OnBrain() string { return "" }

func (c *fakeCopies) ListFor(context.Context, string) ([]app.VolumeBackup, error) {
	return c.backups, nil
}

func (c *fakeCopies) Remove(_ context.Context, gone app.VolumeBackup) error {
	c.backups = slices.DeleteFunc(c.backups, func(b app.VolumeBackup) bool { return b == gone })
	return nil
}
