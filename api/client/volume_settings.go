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

// ChangeVolumeSettings changes the settings of volumes, a project or the cluster. The cells follow after it has returned.
// The error is app.ErrConflict if that would delete snapshots, unless r allows it.
func (c *Client) ChangeVolumeSettings(ctx context.Context, r app.VolumeSettingsChange) error {
	return send(ctx, c, api.ChangeVolumeSettings, r)
}
