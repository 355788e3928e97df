package client

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"lattice/api"
	"lattice/app"
)

// This file has the client's one check of its brain's version. A brain names its protocol in each response, or else in Info. It refuses
// every change that has an unknown field or query parameter, so the check only has to say why.

// Info describes the brain and its cluster. The error is api.ErrOldBrain if the brain is older than app.OldestProtocol.
func (c *Client) Info(ctx context.Context) (api.Info, error) {
	info, err := c.call(ctx, api.GetInfo, nil)
	if err != nil {
		return info, err
	}

	protocol := max(info.Protocol, app.UnnumberedProtocol)
	c.protocol.Store(int64(protocol))
	if !protocol.IsSupported() {
		return api.Info{}, app.WithCause(app.TooOld("the brain at "+c.URL()), api.ErrOldBrain)
	}
	return info, nil
}

// Require returns an api.ErrOldBrain if the brain lacks a protocol, or the error of asking it. Requests do this by themselves. Call it
// before a request that an older brain would accept, and carry out differently.
func (c *Client) Require(ctx context.Context, need app.PeerProtocol) error {
	if app.PeerProtocol(c.protocol.Load()) >= need {
		return nil
	}

	// A brain that was too old may have been upgraded since.
	info, err := c.Info(ctx)
	switch {
	case errors.Is(err, app.ErrForbidden), errors.Is(err, app.ErrNotFound): // the request itself gets a better answer
		return nil
	case err != nil:
		return err
	case info.Protocol.Lacks(need):
		return api.Errorf(api.ErrOldBrain, "the brain at %s has version %s, which is too old for this: upgrade the brain", c.URL(), info.Version)
	}
	return nil
}

// mayAsk reports whether a request comes from a user, who has the right to ask for the brain's protocol. Nodes have it from gossip.
func (c *Client) mayAsk(to api.Target) bool {
	isForOthers := slices.Contains([]api.Role{api.Anyone, api.JoinTokens, api.OwnCell}, to.Role)
	return c.token != "" && !isForOthers && to.Operation != api.GetInfo.Operation
}

// checkBeforeRequest keeps a request from a brain that is too old for it. A read does no harm, so it can be checked afterwards, which
// saves a round trip.
func (c *Client) checkBeforeRequest(ctx context.Context, to api.Target) error {
	isPlainRead := to.Method == http.MethodGet && to.Since == 0
	if isPlainRead || !c.mayAsk(to) {
		return nil
	}
	return c.Require(ctx, max(to.Since, app.OldestProtocol))
}

// checkAfterResponse returns an api.ErrOldBrain if that is why a request has failed, or why its response can't be trusted. Otherwise it
// returns refusal, which is nil after a success.
func (c *Client) checkAfterResponse(ctx context.Context, to api.Target, h http.Header, refusal error) error {
	if protocol := api.ProtocolOf(h); protocol != 0 {
		c.protocol.Store(int64(protocol))
	}
	if !c.mayAsk(to) || errors.Is(refusal, app.ErrUnavailable) || errors.Is(refusal, app.ErrUnauthorized) {
		return refusal
	}

	// A brain of the client's own version understands all that the client sends.
	need := app.OldestProtocol
	if errors.Is(refusal, api.ErrMalformed) || errors.Is(refusal, api.ErrMethodNotAllowed) {
		need = app.CurrentProtocol
	}
	if err := c.Require(ctx, need); errors.Is(err, api.ErrOldBrain) {
		return err
	}
	return refusal
}

// checkoutFor returns as much of a checkout as the brain can record. The rest is no reason to refuse a deploy, because no user asks for it.
func (c *Client) checkoutFor(ctx context.Context, all app.Checkout) app.Checkout {
	if all.Commit == "" || !errors.Is(c.Require(ctx, api.Protocol8), api.ErrOldBrain) {
		return all
	}
	return app.Checkout{Commit: all.Commit, Subject: all.Subject, Modified: all.Modified}
}
