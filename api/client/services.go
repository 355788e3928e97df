package client

import (
	"context"
	"net/http"
	"net/url"

	"lattice/api"
	"lattice/app"
)

// Services returns all services without their credentials, sorted by name.
func (c *Client) Services(ctx context.Context) ([]app.Service, error) {
	return getJSON[[]app.Service](ctx, c, "/services")
}

// Service returns a service with its credentials. Viewers get ErrForbidden.
func (c *Client) Service(ctx context.Context, name string) (app.Service, error) {
	return getJSON[app.Service](ctx, c, servicePath(name))
}

// SetService creates or replaces a service. Apps that are bound to it get new containers.
func (c *Client) SetService(ctx context.Context, name string, spec app.ServiceSpec) (api.SecretChange, error) {
	return call[api.SecretChange](ctx, c, http.MethodPut, servicePath(name), spec)
}

// RemoveService deletes a service. It returns ErrConflict if something is bound to it.
func (c *Client) RemoveService(ctx context.Context, name string) error {
	return c.callJSON(ctx, http.MethodDelete, servicePath(name), nil, nil)
}

func servicePath(name string) string { return "/services/" + url.PathEscape(name) }
