package client

import (
	"context"
	"errors"
	"strings"

	"lattice/api"
	"lattice/app"
)

// Info describes the brain and its cluster. The error is app.ErrConflict if the brain is older than app.OldestProtocol.
func (c *Client) Info(ctx context.Context) (api.Info, error) {
	info, err := c.call(ctx, api.GetInfo, nil)
	if err != nil {
		return info, err
	}
	if info.Protocol < app.OldestProtocol {
		return api.Info{}, app.TooOld("the brain at " + c.URL())
	}

	c.isSupported.Store(true)
	return info, nil
}

// CheckProtocol returns the error of Info, without asking again once that has succeeded. Call it before a request that an
// unsupported brain would misunderstand rather than refuse.
func (c *Client) CheckProtocol(ctx context.Context) error {
	if c.isSupported.Load() {
		return nil
	}
	_, err := c.Info(ctx)
	return err
}

// explainRefusal replaces the error of a request that the brain hasn't understood, if the brain is too old.
func (c *Client) explainRefusal(ctx context.Context, to api.Target, refusal error) error {
	isUnknown := errors.Is(refusal, api.ErrMalformed) || errors.Is(refusal, app.ErrNotFound) || errors.Is(refusal, api.ErrMethodNotAllowed)
	canAsk := c.token != "" && to.Operation != api.GetInfo.Operation // cells have no token, and no right to ask
	if !isUnknown || !canAsk {
		return refusal
	}

	if err := c.CheckProtocol(ctx); errors.Is(err, app.ErrConflict) {
		return err
	}

	text := strings.TrimSuffix(refusal.Error(), ": check its spelling") // 0.3.0 has no codes for these two
	mayBeNew := strings.HasPrefix(text, "unknown API path ") || strings.HasPrefix(text, "unknown field ")
	if mayBeNew && c.Lacks(ctx, app.CurrentProtocol) {
		return api.Errorf(refusal, "the brain at %s is too old for this: upgrade it (%s)", c.URL(), text)
	}
	return refusal
}

// Lacks reports whether the brain is known to have a protocol before p.
func (c *Client) Lacks(ctx context.Context, p app.PeerProtocol) bool {
	info, err := c.Info(ctx)
	return err == nil && info.Protocol < p
}
