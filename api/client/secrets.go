package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Secrets returns all secrets, sorted by name. Their content can't be read.
func (c *Client) Secrets(ctx context.Context) ([]app.Secret, error) {
	return c.call(ctx, api.ListSecrets, nil)
}

// SetSecret creates or changes a secret. With dryRun, the change is returned but not made.
func (c *Client) SetSecret(ctx context.Context, name string, content []byte, dryRun bool) (api.SecretChange, error) {
	return c.call(ctx, api.SetSecret.At(name).With("dry_run", dryRun), api.SecretContent{Content: content})
}

// RemoveSecret deletes a secret, or returns ErrConflict if the secret is in use.
func (c *Client) RemoveSecret(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveSecret.At(name), nil)
}

// SecretContent returns a version of a secret that is in use on the cell. The call needs the cell's certificate.
func (c *Client) SecretContent(ctx context.Context, cell, name, version string) ([]byte, error) {
	s, err := c.call(ctx, api.GetSecretContent.At(cell, name).With("version", version), nil)
	return s.Content, err
}
