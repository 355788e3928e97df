package client

import (
	"context"
	"errors"
	"fmt"

	"lattice/api"
	"lattice/app"
)

// Invite creates an invitation. The error is ErrConflict if the user exists, unless r allows that.
func (c *Client) Invite(ctx context.Context, r api.InvitationRequest) (api.Invitation, error) {
	return c.call(ctx, api.Invite, r)
}

// AcceptInvitation uses up an invitation, and returns the user with their token. The client needs no token.
func (c *Client) AcceptInvitation(ctx context.Context, r api.Acceptance) (api.NewUser, error) {
	return c.call(ctx, api.AcceptInvitation, r)
}

// LogInWithPassword returns a token for a user. The client needs no token.
func (c *Client) LogInWithPassword(ctx context.Context, r api.PasswordLogin) (api.LoginToken, error) {
	given, err := c.call(ctx, api.LogInWithPassword, r)

	// Without a token, nobody can ask a brain that names no protocol. One that is too old answers as for a wrong password.
	if errors.Is(err, app.ErrUnauthorized) && c.protocol.Load() == 0 {
		err = fmt.Errorf("%w\nIf the brain has a version before %s, upgrade the brain", err, app.OldestVersion)
	}
	return given, err
}

// LogOut revokes the client's token if that is from LogInWithPassword. Other tokens stay valid.
func (c *Client) LogOut(ctx context.Context) error { return c.send(ctx, api.LogOut, nil) }

// ChangeAccount changes the password or the token of the client's own user.
func (c *Client) ChangeAccount(ctx context.Context, r api.AccountChange) (api.NewUser, error) {
	return c.call(ctx, api.ChangeAccount, r)
}

// NamedTokens returns the user's named tokens, or everybody's for an admin.
func (c *Client) NamedTokens(ctx context.Context) ([]app.NamedToken, error) {
	return c.call(ctx, api.ListNamedTokens, nil)
}

// AddNamedToken creates a token for the client's own user, or returns ErrExists if the name is taken.
func (c *Client) AddNamedToken(ctx context.Context, r api.NamedTokenRequest) (api.NewNamedToken, error) {
	return c.call(ctx, api.AddNamedToken, r)
}

// RemoveNamedToken removes the token with an ID.
func (c *Client) RemoveNamedToken(ctx context.Context, id string) error {
	return c.send(ctx, api.RemoveNamedToken.At(id), nil)
}
