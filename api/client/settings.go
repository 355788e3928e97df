package client

import (
	"context"
	"fmt"
	"maps"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
)

// settingsTimeout is how long ChangeSettings waits for the new settings to take effect.
const settingsTimeout = 2 * time.Minute

// Settings returns the cluster's settings that are in force.
func (c *Client) Settings(ctx context.Context) (api.Settings, error) {
	return c.call(ctx, api.GetSettings, nil)
}

// ChangeSettings changes some settings, and returns all of them once they are in force.
func (c *Client) ChangeSettings(ctx context.Context, changes api.Settings) (api.Settings, error) {
	e := api.ChangeSettings
	if _, hasBind := changes["bind"]; hasBind {
		e = e.Needing(api.Protocol8)
	}
	want, err := c.call(ctx, e, changes)
	if err != nil {
		return nil, err
	}

	late := fmt.Errorf("the settings are stored, but aren't in force after %v: 'ltc doctor' shows what is wrong", settingsTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, settingsTimeout, late)
	defer cancel()

	for backoff.Sleep(ctx, 200*time.Millisecond) {
		if have, err := c.call(ctx, api.GetSettings, nil); err == nil && maps.Equal(have, want) { // it fails while the leader restarts
			return have, nil
		}
	}
	return nil, context.Cause(ctx)
}

// Hosts returns the host names of apps, with their certificates.
func (c *Client) Hosts(ctx context.Context) ([]app.RoutedHost, error) {
	return c.call(ctx, api.ListHosts, nil)
}
