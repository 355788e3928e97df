package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Alerts returns the open alerts, the newest first.
func (c *Client) Alerts(ctx context.Context) ([]app.Alert, error) {
	return c.call(ctx, api.ListAlerts, nil)
}

// AlertReceivers returns the receivers of alerts, sorted by name and without secrets.
func (c *Client) AlertReceivers(ctx context.Context) ([]app.AlertReceiver, error) {
	return c.call(ctx, api.ListAlertReceivers, nil)
}

// AddAlertReceiver adds a receiver. The result has the same form as an entry of AlertReceivers.
func (c *Client) AddAlertReceiver(ctx context.Context, r app.AlertReceiver) (added app.AlertReceiver, err error) {
	return c.call(ctx, api.AddAlertReceiver, r)
}

// RemoveAlertReceiver removes a receiver.
func (c *Client) RemoveAlertReceiver(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveAlertReceiver.At(name), nil)
}

// TestAlertReceiver makes the brain send a test message to a receiver, and returns an app.ErrConflict if delivery
// fails.
func (c *Client) TestAlertReceiver(ctx context.Context, name string) error {
	return c.send(ctx, api.TestAlertReceiver.At(name), nil)
}

// Silences returns the silences that haven't ended.
func (c *Client) Silences(ctx context.Context) ([]app.Silence, error) {
	return c.call(ctx, api.ListSilences, nil)
}

// AddSilence adds a silence, replacing any silence with the same match and project.
func (c *Client) AddSilence(ctx context.Context, s app.Silence) (added app.Silence, err error) {
	return c.call(ctx, api.AddSilence, s)
}

// RemoveSilence ends a silence.
func (c *Client) RemoveSilence(ctx context.Context, id string) error {
	return c.send(ctx, api.RemoveSilence.At(id), nil)
}
