package client

import (
	"context"
	"errors"

	"lattice/api"
	"lattice/app"
)

// BackUpVolume saves a copy of a volume, and calls progress until the backup is complete.
func (c *Client) BackUpVolume(
	ctx context.Context, id string, r api.VolumeBackupRequest, progress func(app.VolumeProgress),
) (app.VolumeBackup, error) {
	last, err := c.copyVolume(ctx, api.BackUpVolume.At(id), r, progress)
	if err != nil || last.Backup == nil {
		return app.VolumeBackup{}, err
	}
	return *last.Backup, nil
}

// MoveVolume moves a volume to another cell, and calls progress until the move is complete.
func (c *Client) MoveVolume(ctx context.Context, id string, r api.VolumeMoveRequest, progress func(app.VolumeProgress)) error {
	_, err := c.copyVolume(ctx, api.MoveVolume.At(id), r, progress)
	return err
}

// PlanVolumeFailover returns the data loss that a failover to the copy on a cell would cause. An empty cell selects the
// newest copy.
func (c *Client) PlanVolumeFailover(ctx context.Context, id, cell string) (app.VolumeFailover, error) {
	return c.call(ctx, api.PlanVolumeFailover.At(id).With("to", cell), nil)
}

// FailOverVolume makes a copy of a volume take over from the lost cell, and returns a description of the failover.
func (c *Client) FailOverVolume(ctx context.Context, id string, r app.VolumeFailoverRequest) (f app.VolumeFailover, err error) {
	return c.await(ctx, api.FailOverVolume.At(id), r)
}

// RestoreVolume makes a volume from a backup, calls progress until the restore is complete, and returns the final
// progress.
func (c *Client) RestoreVolume(
	ctx context.Context, backup string, r api.VolumeRestoreRequest, progress func(app.VolumeProgress),
) (app.VolumeProgress, error) {
	return c.copyVolume(ctx, api.RestoreVolume.At(backup), r, progress)
}

// UndoRestore puts back a volume that a restore has replaced. The result names the volumes that were set aside in turn.
func (c *Client) UndoRestore(ctx context.Context, id string, r api.VolumeUndoRequest) (app.VolumeProgress, error) {
	return c.copyVolume(ctx, api.UndoRestore.At(id), r, func(app.VolumeProgress) {})
}

// PlanVolumeBackups sets when a volume is backed up. An empty plan ends that.
func (c *Client) PlanVolumeBackups(ctx context.Context, id string, p app.VolumeBackupPlan) error {
	return c.send(ctx, api.ScheduleVolumeBackups.At(id), p)
}

// VolumeBackups returns all backups by volume, the newest first.
func (c *Client) VolumeBackups(ctx context.Context) ([]app.VolumeBackup, error) {
	return c.call(ctx, api.ListVolumeBackups, nil)
}

// RemoveVolumeBackup deletes a backup.
func (c *Client) RemoveVolumeBackup(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveVolumeBackup.At(name), nil)
}

// copyVolume makes a request that responds with its progress, and returns the last line.
func (c *Client) copyVolume[In any](
	ctx context.Context, e api.Endpoint[In, app.VolumeProgress], in In, progress func(app.VolumeProgress),
) (last app.VolumeProgress, err error) {
	err = c.operate(ctx, e, in, func(p app.VolumeProgress) error {
		last = p
		progress(p)
		return nil
	})

	onlyBackup := last.Backup != nil && e.Operation != api.BackUp.Operation
	if errors.Is(err, errStreamEnded) && (onlyBackup || last.Cell != "" || last.Complete) {
		err = nil
	}
	return last, err
}
