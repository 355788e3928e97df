package client

import (
	"context"
	"net/http"

	"lattice/api"
)

// Users returns all users, except for the holder of the admin token.
func (c *Client) Users(ctx context.Context) ([]api.UserStatus, error) {
	return c.call(ctx, api.ListUsers, nil)
}

// AddUser creates a user, or returns ErrExists if the name is taken.
func (c *Client) AddUser(ctx context.Context, r api.UserRequest) (api.NewUser, error) {
	return c.call(ctx, api.AddUser, r)
}

// ChangeUser changes a user's password or token.
func (c *Client) ChangeUser(ctx context.Context, name string, r api.UserChange) (api.NewUser, error) {
	return c.call(ctx, api.ChangeUser.At(name), r)
}

// RemoveUser deletes a user and ends their sessions.
func (c *Client) RemoveUser(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveUser.At(name), nil)
}

// DryRunChangeUser returns the predicted effect of ChangeUser.
func (c *Client) DryRunChangeUser(ctx context.Context, name string, r api.UserChange) (api.NewUser, error) {
	return c.call(ctx, api.DryRunChangeUser.At(name), r)
}

// DryRunRemoveUser returns the predicted effect of RemoveUser.
func (c *Client) DryRunRemoveUser(ctx context.Context, name string) (api.RemovedUser, error) {
	return c.call(ctx, api.DryRunRemoveUser.At(name), nil)
}

// Session returns the client's own user.
func (c *Client) Session(ctx context.Context) (api.LoginSession, error) {
	return c.call(ctx, api.GetSession, nil)
}

// LoginLink returns a link that logs a browser in once, as the client's own
// user.
func (c *Client) LoginLink(ctx context.Context) (api.LoginLink, error) {
	return c.call(ctx, api.CreateLoginLink, nil)
}

// Transport returns a transport that trusts the brain's certificate and sends no token.
func (c *Client) Transport() http.RoundTripper { return c.http.Transport }

// SSHKeys returns the public keys for the SSH port.
func (c *Client) SSHKeys(ctx context.Context) ([]api.SSHKey, error) {
	return c.call(ctx, api.ListSSHKeys, nil)
}

// AddSSHKey adds a public key.
func (c *Client) AddSSHKey(ctx context.Context, r api.SSHKeyRequest) (api.SSHKey, error) {
	return c.call(ctx, api.AddSSHKey, r)
}

// RemoveSSHKey removes a public key, and ends the sessions opened with that key.
func (c *Client) RemoveSSHKey(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveSSHKey.At(name), nil)
}
