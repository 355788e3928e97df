package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// BackUp backs up volumes, a project or the cluster. progress is called periodically, and with each completed backup.
func (c *Client) BackUp(ctx context.Context, r api.BackupRequest, progress func(app.VolumeProgress)) error {
	_, err := c.copyVolume(ctx, api.BackUp, r, progress)
	return err
}

// CheckBackups reads all data of the backups in a scope, and returns an error that describes any damage.
func (c *Client) CheckBackups(ctx context.Context, scope app.BackupScope) error {
	_, err := c.copyVolume(ctx, api.CheckBackups, scope, func(app.VolumeProgress) {})
	return err
}

// PlanBackups sets when a project or the cluster is backed up. An empty plan ends that.
func (c *Client) PlanBackups(ctx context.Context, scope app.BackupScope, p app.VolumeBackupPlan) error {
	return c.send(ctx, api.ScheduleBackups, api.BackupPlanRequest{BackupScope: scope, Plan: p})
}

// BackupStatus returns the plans and checks of backups.
func (c *Client) BackupStatus(ctx context.Context) (app.BackupStatus, error) {
	return c.call(ctx, api.GetBackupStatus, nil)
}

// SetBackupPassphrase sets the passphrase of all backups.
func (c *Client) SetBackupPassphrase(ctx context.Context, passphrase string) error {
	return c.send(ctx, api.SetBackupPassphrase, api.BackupPassphrase{Passphrase: passphrase})
}

// ChangeBackupPassphrase gives all backups a new passphrase. progress counts steps. After an error, either passphrase may be in use.
func (c *Client) ChangeBackupPassphrase(ctx context.Context, passphrase string, progress func(app.VolumeProgress)) error {
	_, err := c.copyVolume(ctx, api.ChangeBackupPassphrase, api.BackupPassphrase{Passphrase: passphrase}, progress)
	return err
}

// ChangeBackupLocation changes where backups go. progress counts the bytes that are copied.
func (c *Client) ChangeBackupLocation(ctx context.Context, r api.BackupLocationRequest, progress func(app.VolumeProgress)) error {
	_, err := c.copyVolume(ctx, api.ChangeBackupLocation, r, progress)
	return err
}
