package client

import (
	"context"
	"net/http"
	"net/url"

	"lattice/api"
	"lattice/app"
)

// Secrets returns all secrets, sorted by name. Their content can't be read.
func (c *Client) Secrets(ctx context.Context) ([]app.Secret, error) {
	return getJSON[[]app.Secret](ctx, c, "/secrets")
}

// SetSecret creates or changes a secret. With dryRun, it only returns what would change.
func (c *Client) SetSecret(ctx context.Context, name string, content []byte, dryRun bool) (api.SecretChange, error) {
	path := secretPath(name)
	if dryRun {
		path += "?dry_run=true"
	}
	return call[api.SecretChange](ctx, c, http.MethodPut, path, api.SecretContent{Content: content})
}

// RemoveSecret deletes a secret. It returns ErrConflict if something uses it.
func (c *Client) RemoveSecret(ctx context.Context, name string) error {
	return c.callJSON(ctx, http.MethodDelete, secretPath(name), nil, nil)
}

// SecretContent returns a version of a secret that something on the cell uses. It needs the
// cell's certificate.
func (c *Client) SecretContent(ctx context.Context, cell, name, version string) ([]byte, error) {
	s, err := getJSON[api.SecretContent](ctx, c, cellPath(cell)+secretPath(name)+"?version="+url.QueryEscape(version))
	return s.Content, err
}

func secretPath(name string) string { return "/secrets/" + url.PathEscape(name) }
