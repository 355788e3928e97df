package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Alerts returns the open alerts, the newest first.
func (c *Client) Alerts(ctx context.Context) ([]app.Alert, error) {
	return call(ctx, c, api.ListAlerts, nil)
}

// AlertReceivers returns the receivers of alerts, sorted by name and without secrets.
func (c *Client) AlertReceivers(ctx context.Context) ([]app.AlertReceiver, error) {
	return call(ctx, c, api.ListAlertReceivers, nil)
}

// AddAlertReceiver adds a receiver, and returns it as AlertReceivers does.
func (c *Client) AddAlertReceiver(ctx context.Context, r app.AlertReceiver) (added app.AlertReceiver, err error) {
	return call(ctx, c, api.AddAlertReceiver, r)
}

// RemoveAlertReceiver removes a receiver.
func (c *Client) RemoveAlertReceiver(ctx context.Context, name string) error {
	return send(ctx, c, api.RemoveAlertReceiver.At(name), nil)
}

// TestAlertReceiver makes the brain send a receiver a message, and returns an app.ErrConflict if that doesn't take it.
func (c *Client) TestAlertReceiver(ctx context.Context, name string) error {
	return send(ctx, c, api.TestAlertReceiver.At(name), nil)
}

// Silences returns the silences that haven't ended.
func (c *Client) Silences(ctx context.Context) ([]app.Silence, error) {
	return call(ctx, c, api.ListSilences, nil)
}

// AddSilence adds a silence, or replaces the one with the same match and project.
func (c *Client) AddSilence(ctx context.Context, s app.Silence) (added app.Silence, err error) {
	return call(ctx, c, api.AddSilence, s)
}

// RemoveSilence ends a silence.
func (c *Client) RemoveSilence(ctx context.Context, id string) error {
	return send(ctx, c, api.RemoveSilence.At(id), nil)
}
