package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// ClusterVolumeSettings returns the settings for all volumes.
func (c *Client) ClusterVolumeSettings(ctx context.Context) (app.VolumeSettings, error) {
	return call(ctx, c, api.ShowVolumeSettings, nil)
}

// ChangeVolumeSettings changes the settings of volumes, a project or the cluster, without waiting for the cells to
// apply the change. The error is app.ErrConflict if snapshots would be deleted, unless r.DeleteSnapshots is set.
func (c *Client) ChangeVolumeSettings(ctx context.Context, r app.VolumeSettingsChange) error {
	return send(ctx, c, api.ChangeVolumeSettings, r)
}
