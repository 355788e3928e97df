package client

import (
	"context"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
)

// Forks returns the forks, sorted by name.
func (c *Client) Forks(ctx context.Context) ([]app.ForkStatus, error) {
	return c.call(ctx, api.ListForks, nil)
}

// Fork returns a fork, with its password if the caller is an editor.
func (c *Client) Fork(ctx context.Context, name string) (app.ForkStatus, error) {
	return c.call(ctx, api.GetFork.At(name), nil)
}

// CreateFork begins to fork a project. The result has the fork's name, which may differ from the request's.
func (c *Client) CreateFork(ctx context.Context, parent string, r app.ForkRequest) (app.ForkStatus, error) {
	return c.call(ctx, api.CreateFork.At(parent), r)
}

// AwaitFork waits until a fork is ready or has failed, neither of which is an error. A fork that is being removed ends in
// app.ErrNotFound. progress gets each new app.ForkStatus.Progress.
func (c *Client) AwaitFork(ctx context.Context, name string, progress func(string)) (app.ForkStatus, error) {
	const interval = 50 * time.Millisecond

	for last := ""; ; {
		f, err := c.Fork(ctx, name)
		if err != nil || f.IsSettled() {
			return f, err
		}
		if f.Progress != last && f.Progress != "" {
			last = f.Progress
			progress(last)
		}
		if !backoff.Sleep(ctx, interval) {
			return f, ctx.Err()
		}
	}
}

// ChangeFork changes the settings of a fork.
func (c *Client) ChangeFork(ctx context.Context, name string, change app.ForkChange) (app.ForkStatus, error) {
	return c.call(ctx, api.ChangeFork.At(name), change)
}

// RefreshFork begins to replace a fork's data with its parent's.
func (c *Client) RefreshFork(ctx context.Context, name string, source app.ForkSource) (app.ForkStatus, error) {
	return c.call(ctx, api.RefreshFork.At(name), source)
}

// RemoveFork begins to remove a fork with its data.
func (c *Client) RemoveFork(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveFork.At(name), nil)
}

// FreeForkName lets ordinary projects have the name of a fork that is gone.
func (c *Client) FreeForkName(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveFork.At(name).With("free_name", true), nil)
}

// ChangeForkSettings changes a project's settings for new forks.
func (c *Client) ChangeForkSettings(ctx context.Context, project string, change app.ForkSettingsChange) (app.ForkSettings, error) {
	return c.call(ctx, api.ChangeForkSettings.At(project), change)
}
