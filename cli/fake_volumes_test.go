package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// fakeCopies keeps the descriptions of backups. Volumes stay where they are.
type fakeCopies struct {
	brain   *fakeBrain
	backups []app.VolumeBackup
	plan    app.VolumeBackupPlan
}

func (c *fakeCopies) volume(id string) (app.VolumeStatus, error) {
	for _, v := range c.brain.Volumes() {
		if v.ID == id {
			return v, nil
		}
	}
	return app.VolumeStatus{}, fmt.Errorf("volume %q %w", id, app.ErrNotFound)
}

func (c *fakeCopies) BackUpVolume(_ context.Context, id string, stop bool, progress func(app.VolumeProgress)) (app.VolumeBackup, error) {
	v, err := c.volume(id)
	if err != nil {
		return app.VolumeBackup{}, err
	}
	progress(app.VolumeProgress{Done: 1, Total: 2})
	b := app.VolumeBackup{
		Name: fmt.Sprintf("%s-%t", app.VolumeDir("00000001", v.VolumeKey), stop), Volume: v.VolumeKey, At: time.Unix(0, 0), ArchiveBytes: 1 << 20,
	}
	c.backups = append(c.backups, b)
	return b, nil
}

func (c *fakeCopies) MoveVolume(_ context.Context, id, cell string, _ func(app.VolumeProgress)) error {
	v, err := c.volume(id)
	if err == nil && cell == "full" {
		err = fmt.Errorf("write volume %s: no space left on device", v.VolumeKey)
	}
	return err
}

func (c *fakeCopies) RestoreVolume(
	_ context.Context, _ string, key app.VolumeKey, cell string, _ func(app.VolumeProgress),
) (string, error) {
	if key.App == "copy.shop" && cell == "" {
		return "cell-7", nil
	}
	return "cell-1", nil
}

func (c *fakeCopies) PlanVolumeBackups(_ string, p app.VolumeBackupPlan) error {
	c.plan = p
	return nil
}

func (c *fakeCopies) Backups(context.Context) ([]app.VolumeBackup, error) { return c.backups, nil }

func (c *fakeCopies) RemoveBackup(_ context.Context, name string) error {
	before := len(c.backups)
	if c.backups = slices.DeleteFunc(c.backups, func(b app.VolumeBackup) bool { return b.Name == name }); len(c.backups) == before {
		return fmt.Errorf("backup %s %w", name, app.ErrNotFound)
	}
	return nil
}
