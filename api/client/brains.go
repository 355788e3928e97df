package client

import (
	"context"
	"errors"

	"lattice/api"
	"lattice/app"
)

// Brains returns the cluster's brains, sorted by name.
func (c *Client) Brains(ctx context.Context) ([]app.Brain, error) {
	return c.call(ctx, api.ListBrains, nil)
}

// CheckLeader returns an error only if a brain says that there is no leader. Commands make this check before opening a
// stream that is retried forever, because endless retries only make sense for a stream that has worked before.
func (c *Client) CheckLeader(ctx context.Context) error {
	if _, err := c.Info(ctx); errors.Is(err, app.ErrNoLeader) {
		return err
	}
	return nil
}

// JoinBrain admits a brain to the cluster. The client's token must be a join token for a brain.
func (c *Client) JoinBrain(ctx context.Context, r api.BrainJoinRequest) (api.BrainJoinResponse, error) {
	return c.call(ctx, api.JoinBrain, r)
}

// RemoveBrain begins to remove a brain. The removal is complete when Brains no longer lists the brain.
func (c *Client) RemoveBrain(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveBrain.At(name), nil)
}
