package client

import (
	"context"
	"errors"
	"fmt"

	"lattice/api"
	"lattice/app"
)

// Info describes the brain and its cluster. The result always has a Protocol. The error is app.ErrConflict if the brain is
// older than app.OldestProtocol.
func (c *Client) Info(ctx context.Context) (api.Info, error) {
	info, err := call(ctx, c, api.GetInfo, nil)
	if err != nil || info.Protocol != 0 {
		return info, err
	}

	// Of the brains that send no number, only those of app.Protocol2 have this endpoint.
	if err := send(ctx, c, api.ListBrains, nil); errors.Is(err, app.ErrNotFound) {
		return api.Info{}, c.tooOld()
	}
	info.Protocol = app.Protocol2
	return info, nil
}

func (c *Client) tooOld() error { return app.TooOld("the brain at " + c.URL()) }

// RequireProtocol returns errors.ErrUnsupported unless the brain has the protocol that a feature needs.
func (c *Client) RequireProtocol(ctx context.Context, need app.PeerProtocol, feature string) error {
	info, err := c.Info(ctx)
	if err == nil && info.Protocol.Lacks(need) {
		return api.Errorf(errors.ErrUnsupported, "%s isn't available while the brain runs version %s: upgrade Lattice on all machines",
			feature, info.Version)
	}
	return err
}

// explainMalformed adds advice to the error of a brain that couldn't decode a request, if the brain is older than this client.
func (c *Client) explainMalformed(ctx context.Context, refusal error) error {
	err := c.RequireProtocol(ctx, app.CurrentProtocol, "a feature of this request")
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, app.ErrConflict) {
		return fmt.Errorf("%v (the brain says: %w)", err, refusal)
	}
	return refusal
}
