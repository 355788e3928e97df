package client

import (
	"context"
	"net/http"
	"net/url"

	"lattice/api"
)

// Join admits a cell to the cluster. The client's token must be a join
// token.
func (c *Client) Join(ctx context.Context, r api.JoinRequest) (api.JoinResponse, error) {
	return call[api.JoinResponse](ctx, c, http.MethodPost, "/join", r)
}

// RenewCertificate returns a new certificate (PEM) for the cell's signing
// request.
func (c *Client) RenewCertificate(ctx context.Context, cell string, csr []byte) ([]byte, error) {
	out, err := call[api.CertificateRenewal](ctx, c, http.MethodPost, cellPath(cell)+"/certificate", api.CertificateRenewal{CSR: string(csr)})
	return []byte(out.Certificate), err
}

// RenewExpiredCertificate is RenewCertificate for a cell whose certificate the brain no longer accepts. The client
// must not present that certificate.
func (c *Client) RenewExpiredCertificate(ctx context.Context, cell string, r api.LateRenewal) ([]byte, error) {
	out, err := call[api.CertificateRenewal](ctx, c, http.MethodPost, cellPath(cell)+"/late-renewal", r)
	return []byte(out.Certificate), err
}

// WatchMembership calls fn with the cell's membership data, at once and
// after every change, like WatchApp.
func (c *Client) WatchMembership(ctx context.Context, cell string, fn func(api.Membership) error) error {
	return c.stream(ctx, cellPath(cell)+"/membership", decodeLine(fn))
}

// ConfirmKeyring tells the brain that the cell uses the gossip keyring of a
// revision.
func (c *Client) ConfirmKeyring(ctx context.Context, cell string, revision uint64) error {
	return c.callJSON(ctx, http.MethodPost, cellPath(cell)+"/ring", api.KeyringConfirmation{Revision: revision}, nil)
}

// RevokeCell removes a cell from the cluster and revokes its certificate. It
// returns ErrNotFound if no such cell has joined.
func (c *Client) RevokeCell(ctx context.Context, cell string) (api.CellRevocation, error) {
	return call[api.CellRevocation](ctx, c, http.MethodPost, cellPath(cell)+"/revoke", nil)
}

// RotateGossipKey replaces the gossip encryption key and returns when that
// is done.
func (c *Client) RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error) {
	return call[api.GossipKeyRotation](ctx, c, http.MethodPost, "/gossip/rotate", nil)
}

// JoinTokens returns all join tokens, oldest first, including recently
// expired ones.
func (c *Client) JoinTokens(ctx context.Context) ([]api.JoinTokenStatus, error) {
	return getJSON[[]api.JoinTokenStatus](ctx, c, "/tokens")
}

// CreateJoinToken creates a join token.
func (c *Client) CreateJoinToken(ctx context.Context, r api.JoinTokenRequest) (api.NewJoinToken, error) {
	return call[api.NewJoinToken](ctx, c, http.MethodPost, "/tokens", r)
}

// RevokeJoinToken revokes a join token. Cells that already joined are
// unaffected.
func (c *Client) RevokeJoinToken(ctx context.Context, id string) error {
	return c.callJSON(ctx, http.MethodDelete, "/tokens/"+url.PathEscape(id), nil, nil)
}
