package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/coder/websocket"

	"lattice/api"
	"lattice/api/wsconn"
	"lattice/app"
	"lattice/app/sessions"
)

// Exec opens a session in an instance of the app, or in any running instance
// for app.NoIndex. Errors of the session arrive over the connection, whose
// last frame is an sessions.End.
func (c *Client) Exec(ctx context.Context, name string, index int, r sessions.Request) (sessions.Conn, error) {
	e := api.ExecInApp.At(name)
	if index != app.NoIndex {
		e = e.With("index", index)
	}
	return c.startSession(ctx, e.Target, r)
}

// ExecTask opens a session in the container of a task, like Exec.
func (c *Client) ExecTask(ctx context.Context, name string, r sessions.Request) (sessions.Conn, error) {
	return c.startSession(ctx, api.ExecInTask.At(name).Target, r)
}

func (c *Client) startSession(ctx context.Context, to api.Target, r sessions.Request) (sessions.Conn, error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}

	l, err := c.dialSession(ctx, to)
	if err != nil {
		return nil, err
	}
	if err := sessions.SendControl(l, r); err != nil {
		l.Abort()
		return nil, c.networkError(ctx, err)
	}
	return l, nil
}

// dialSession opens a WebSocket.
func (c *Client) dialSession(ctx context.Context, to api.Target) (sessions.Conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, c.timeoutError())
	defer cancel()

	header := http.Header{}
	api.SetProtocol(header)
	if c.token != "" {
		header.Set("Authorization", "Bearer "+c.token)
	}

	var refused error
	client := *c.http
	client.Transport = upgradeTransport{c.http.Transport, func(resp *http.Response) {
		defer resp.Body.Close()
		refused = c.responseError(resp)
	}}

	conn, _, err := websocket.Dial(ctx, c.URL()+to.URI(), &websocket.DialOptions{
		HTTPClient:      &client,
		HTTPHeader:      header,
		CompressionMode: websocket.CompressionDisabled,
	})
	switch {
	case refused != nil:
		return nil, refused
	case err != nil:
		return nil, c.networkError(ctx, err)
	}
	return wsconn.New(conn, wsconn.IdleTimeout), nil
}

// upgradeTransport passes responses that refuse the WebSocket upgrade to
// onRefused, because the WebSocket library truncates their body.
type upgradeTransport struct {
	http.RoundTripper
	onRefused func(*http.Response)
}

// RoundTrip implements http.RoundTripper.
func (t upgradeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
		t.onRefused(resp)
		return nil, fmt.Errorf("unexpected status %s", resp.Status)
	}
	return resp, err
}
