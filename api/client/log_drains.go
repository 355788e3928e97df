package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// LogDrains returns all log drains, sorted by name and without secrets.
func (c *Client) LogDrains(ctx context.Context) ([]app.LogDrainStatus, error) {
	return c.call(ctx, api.ListLogDrains, nil)
}

// PutLogDrain adds a log drain, replacing any drain with the same name, and reports whether anything changed. With
// dryRun, the change is reported but not made.
func (c *Client) PutLogDrain(ctx context.Context, d app.LogDrain, dryRun bool) (changed bool, err error) {
	out, err := c.call(ctx, api.SetLogDrain.At(d.Name).With("dry_run", dryRun), d)
	return out.Changed, err
}

// RemoveLogDrain removes a log drain.
func (c *Client) RemoveLogDrain(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveLogDrain.At(name), nil)
}
