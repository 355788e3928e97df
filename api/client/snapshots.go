package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// TakeSnapshots takes simultaneous snapshots of the given volumes. ids must not be empty.
func (c *Client) TakeSnapshots(ctx context.Context, ids ...string) (app.SnapshotSet, error) {
	return c.await(ctx, api.TakeSnapshot.At(ids[0]), api.SnapshotRequest{With: ids[1:]})
}

// RollBackVolumes rolls the given volumes back to a snapshot, and keeps the replaced data as another snapshot. ids must
// not be empty.
func (c *Client) RollBackVolumes(ctx context.Context, snapshot string, ids ...string) (app.SnapshotSet, error) {
	return c.await(ctx, api.RollBackVolume.At(ids[0], snapshot), api.SnapshotRequest{With: ids[1:]})
}

// CloneSnapshot makes a new volume with the content of a snapshot.
func (c *Client) CloneSnapshot(ctx context.Context, id, snapshot string, r api.SnapshotCloneRequest) (app.SnapshotSet, error) {
	return c.await(ctx, api.CloneSnapshot.At(id, snapshot), r)
}

// RemoveSnapshot deletes a snapshot of a volume.
func (c *Client) RemoveSnapshot(ctx context.Context, id, snapshot string) error {
	return c.send(ctx, api.RemoveSnapshot.At(id, snapshot), nil)
}

// RollbackData returns an app to the version before the last update, and treats the volumes as data specifies. The call
// has no timeout other than ctx, because instances may have to stop first.
func (c *Client) RollbackData(ctx context.Context, name string, data app.DataChoice, only ...string) (a app.App, err error) {
	return c.callSlow(ctx, api.RollBackApp.At(name), api.RollbackRequest{Data: data, Only: only})
}
