package client

import (
	"context"

	"lattice/api"
)

// Join admits a cell to the cluster. The client's token must be a join
// token.
func (c *Client) Join(ctx context.Context, r api.JoinRequest) (api.JoinResponse, error) {
	return c.call(ctx, api.JoinCell, r)
}

// RenewCertificate returns a new certificate (PEM) for the cell's signing
// request.
func (c *Client) RenewCertificate(ctx context.Context, cell string, csr []byte) ([]byte, error) {
	out, err := c.call(ctx, api.RenewCertificate.At(cell), api.CertificateRenewal{CSR: string(csr)})
	return []byte(out.Certificate), err
}

// RenewExpiredCertificate is RenewCertificate for a cell whose certificate the brain no longer accepts. The client
// must not present that certificate.
func (c *Client) RenewExpiredCertificate(ctx context.Context, cell string, r api.LateRenewal) ([]byte, error) {
	out, err := c.call(ctx, api.RenewExpiredCertificate.At(cell), r)
	return []byte(out.Certificate), err
}

// WatchMembership calls fn with the cell's membership data, at once and
// after every change, like WatchApp.
func (c *Client) WatchMembership(ctx context.Context, cell string, fn func(api.Membership) error) error {
	return c.stream(ctx, api.WatchMembership.At(cell), nil, fn)
}

// ConfirmKeyring tells the brain that the cell uses the gossip keyring of a
// revision.
func (c *Client) ConfirmKeyring(ctx context.Context, cell string, revision uint64) error {
	return c.send(ctx, api.ConfirmKeyring.At(cell), api.KeyringConfirmation{Revision: revision})
}

// RevokeCell removes a cell from the cluster and revokes the cell's certificate. The error is ErrNotFound if no such
// cell has joined.
func (c *Client) RevokeCell(ctx context.Context, cell string) (api.CellRevocation, error) {
	return c.call(ctx, api.RevokeCell.At(cell), nil)
}

// RotateGossipKey replaces the gossip encryption key and returns when that
// is done.
func (c *Client) RotateGossipKey(ctx context.Context) (api.GossipKeyRotation, error) {
	return c.call(ctx, api.RotateGossipKey, nil)
}

// JoinTokens returns all join tokens, oldest first, including recently expired tokens.
func (c *Client) JoinTokens(ctx context.Context) ([]api.JoinTokenStatus, error) {
	return c.call(ctx, api.ListJoinTokens, nil)
}

// CreateJoinToken creates a join token.
func (c *Client) CreateJoinToken(ctx context.Context, r api.JoinTokenRequest) (api.NewJoinToken, error) {
	return c.call(ctx, api.CreateJoinToken, r)
}

// RevokeJoinToken revokes a join token. Cells that already joined are
// unaffected.
func (c *Client) RevokeJoinToken(ctx context.Context, id string) error {
	return c.send(ctx, api.RevokeJoinToken.At(id), nil)
}
