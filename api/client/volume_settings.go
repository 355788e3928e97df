package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// ClusterVolumeSettings returns the settings for all volumes.
func (c *Client) ClusterVolumeSettings(ctx context.Context) (app.VolumeSettings, error) {
	return c.call(ctx, api.ShowVolumeSettings, nil)
}

// ChangeVolumeSettings changes the settings of volumes, a project or the cluster, without waiting for the cells to
// apply the change. The error is app.ErrConflict if snapshots would be deleted, unless r.DeleteSnapshots is set.
func (c *Client) ChangeVolumeSettings(ctx context.Context, r app.VolumeSettingsChange) error {
	return c.send(ctx, api.ChangeVolumeSettings, r)
}
