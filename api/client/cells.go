package client

import (
	"context"
	"net/http"
	"net/url"

	"lattice/api"
	"lattice/app"
)

// Cells returns all known cells, sorted by ID.
func (c *Client) Cells(ctx context.Context) ([]api.CellStatus, error) {
	return getJSON[[]api.CellStatus](ctx, c, "/cells")
}

// WatchCells streams what Cells returns; see WatchApp.
func (c *Client) WatchCells(ctx context.Context, fn func([]api.CellStatus) error) error {
	return c.stream(ctx, "/cells?watch=true", decodeLine(fn))
}

// Drain starts moving the cell's instances to other cells, at most
// maxInFlight at the same time; 0 is the default. A cell may drain itself.
func (c *Client) Drain(ctx context.Context, cell string, maxInFlight int) error {
	return c.callJSON(ctx, http.MethodPut, cellPath(cell)+"/drain", api.DrainRequest{MaxInFlight: maxInFlight}, nil)
}

// Undrain resumes scheduling on a cell.
func (c *Client) Undrain(ctx context.Context, cell string) error {
	return c.callJSON(ctx, http.MethodDelete, cellPath(cell)+"/drain", nil, nil)
}

// RebalanceStatus returns what Rebalance would move, or still has to move.
func (c *Client) RebalanceStatus(ctx context.Context) (app.RebalanceStatus, error) {
	return getJSON[app.RebalanceStatus](ctx, c, "/rebalance")
}

// Rebalance starts moving instances so that all cells are used evenly, at
// most maxInFlight at the same time; 0 is the default.
func (c *Client) Rebalance(ctx context.Context, maxInFlight int) (app.RebalanceStatus, error) {
	return call[app.RebalanceStatus](ctx, c, http.MethodPost, "/rebalance", api.RebalanceRequest{MaxInFlight: maxInFlight})
}

// StopRebalance cancels the remaining moves.
func (c *Client) StopRebalance(ctx context.Context) error {
	return c.callJSON(ctx, http.MethodDelete, "/rebalance", nil, nil)
}

// Strays returns running containers that the brain doesn't know.
func (c *Client) Strays(ctx context.Context) ([]app.Instance, error) {
	return getJSON[[]app.Instance](ctx, c, "/strays")
}

// AdoptStrays brings the strays of an app, or all for "", under management
// and returns them.
func (c *Client) AdoptStrays(ctx context.Context, name string) ([]app.Instance, error) {
	return c.resolveStrays(ctx, "adopt", name)
}

// DiscardStrays stops the strays of an app, or all for "", and returns them.
func (c *Client) DiscardStrays(ctx context.Context, name string) ([]app.Instance, error) {
	return c.resolveStrays(ctx, "discard", name)
}

func (c *Client) resolveStrays(ctx context.Context, what, name string) ([]app.Instance, error) {
	return call[[]app.Instance](ctx, c, http.MethodPost, "/strays/"+what, api.StraysRequest{App: name})
}

// Volumes returns all named volumes, sorted by app, name and index.
func (c *Client) Volumes(ctx context.Context) ([]app.VolumeStatus, error) {
	return getJSON[[]app.VolumeStatus](ctx, c, "/volumes")
}

// ForgetHostPath lets the apps of a project start on other cells than the one that has their host path.
func (c *Client) ForgetHostPath(ctx context.Context, project string, r api.ForgetPathRequest) error {
	return c.callJSON(ctx, http.MethodPost, "/projects/"+url.PathEscape(project)+"/forget-path", r, nil)
}

// RemoveVolume deletes a volume and its content.
func (c *Client) RemoveVolume(ctx context.Context, id string) error {
	return c.callJSON(ctx, http.MethodDelete, "/volumes/"+url.PathEscape(id), nil, nil)
}

// Domains returns the domains, besides the cluster's, whose names lead
// containers to the routers if an app has a route for them.
func (c *Client) Domains(ctx context.Context) ([]string, error) {
	return getJSON[[]string](ctx, c, "/domains")
}

// AddDomain adds one of Domains.
func (c *Client) AddDomain(ctx context.Context, name string) error {
	return c.callJSON(ctx, http.MethodPut, "/domains/"+url.PathEscape(name), nil, nil)
}

// RemoveDomain removes one of Domains.
func (c *Client) RemoveDomain(ctx context.Context, name string) error {
	return c.callJSON(ctx, http.MethodDelete, "/domains/"+url.PathEscape(name), nil, nil)
}
