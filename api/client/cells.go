package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Cells returns all known cells, sorted by ID.
func (c *Client) Cells(ctx context.Context) ([]api.CellStatus, error) {
	return c.call(ctx, api.ListCells, nil)
}

// WatchCells streams the results of Cells; see WatchApp.
func (c *Client) WatchCells(ctx context.Context, fn func([]api.CellStatus) error) error {
	return c.stream(ctx, api.ListCells.With("watch", true), nil, fn)
}

// Drain starts moving the cell's instances to other cells, at most
// maxInFlight at the same time; 0 is the default. A cell may drain itself.
func (c *Client) Drain(ctx context.Context, cell string, maxInFlight int) error {
	return c.send(ctx, api.DrainCell.At(cell), api.DrainRequest{MaxInFlight: maxInFlight})
}

// Undrain resumes scheduling on a cell.
func (c *Client) Undrain(ctx context.Context, cell string) error {
	return c.send(ctx, api.UndrainCell.At(cell), nil)
}

// RebalanceStatus returns the moves that Rebalance would make, or still has to make.
func (c *Client) RebalanceStatus(ctx context.Context) (app.RebalanceStatus, error) {
	return c.call(ctx, api.GetRebalance, nil)
}

// Rebalance starts moving instances so that all cells are used evenly, at
// most maxInFlight at the same time; 0 is the default.
func (c *Client) Rebalance(ctx context.Context, maxInFlight int) (app.RebalanceStatus, error) {
	return c.call(ctx, api.StartRebalance, api.RebalanceRequest{MaxInFlight: maxInFlight})
}

// StopRebalance cancels the remaining moves.
func (c *Client) StopRebalance(ctx context.Context) error {
	return c.send(ctx, api.StopRebalance, nil)
}

// Strays returns running containers that the brain doesn't know.
func (c *Client) Strays(ctx context.Context) ([]app.Instance, error) {
	return c.call(ctx, api.ListStrays, nil)
}

// AdoptStrays brings the strays of an app, or of all apps if name is "", under management and returns the adopted
// instances.
func (c *Client) AdoptStrays(ctx context.Context, name string) ([]app.Instance, error) {
	return c.call(ctx, api.AdoptStrays, api.StraysRequest{App: name})
}

// DiscardStrays stops and returns the strays of an app, or of all apps if name is "".
func (c *Client) DiscardStrays(ctx context.Context, name string) ([]app.Instance, error) {
	return c.call(ctx, api.DiscardStrays, api.StraysRequest{App: name})
}

// Volumes returns all named volumes, sorted by app, name and index.
func (c *Client) Volumes(ctx context.Context) ([]app.VolumeStatus, error) {
	return c.call(ctx, api.ListVolumes, nil)
}

// VolumesWithDeleted is Volumes, and also has the deleted volumes that the user can bring back.
func (c *Client) VolumesWithDeleted(ctx context.Context) ([]app.VolumeStatus, error) {
	return c.call(ctx, api.ListVolumes.With("deleted", true), nil)
}

// ForgetHostPath lets the apps of a project start on cells that don't have the data in their host path.
func (c *Client) ForgetHostPath(ctx context.Context, project string, r api.ForgetPathRequest) error {
	return c.send(ctx, api.ForgetHostPath.At(project), r)
}

// RemoveVolume deletes a volume. Its data is kept for up to app.KeepDeletedFor.
func (c *Client) RemoveVolume(ctx context.Context, id string) error {
	return c.send(ctx, api.RemoveVolume.At(id), nil)
}

// PurgeVolume deletes a volume, or the kept data of a deleted one, for good.
func (c *Client) PurgeVolume(ctx context.Context, id string) error {
	return c.send(ctx, api.RemoveVolume.At(id).With("purge", true), nil)
}

// Domains returns the domains, besides the cluster's, in which hosts with a route resolve to the routers for
// containers.
func (c *Client) Domains(ctx context.Context) ([]string, error) {
	return c.call(ctx, api.ListDomains, nil)
}

// AddDomain adds a domain to the list that Domains returns.
func (c *Client) AddDomain(ctx context.Context, name string) error {
	return c.send(ctx, api.AddDomain.At(name), nil)
}

// RemoveDomain removes a domain from the list that Domains returns.
func (c *Client) RemoveDomain(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveDomain.At(name), nil)
}
