package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Services returns all services without their credentials, sorted by name.
func (c *Client) Services(ctx context.Context) ([]app.Service, error) {
	return call(ctx, c, api.ListServices, nil)
}

// Service returns a service, including credentials. Viewers get ErrForbidden.
func (c *Client) Service(ctx context.Context, name string) (app.Service, error) {
	return call(ctx, c, api.GetService.At(name), nil)
}

// SetService creates or replaces a service. Bound apps get new containers.
func (c *Client) SetService(ctx context.Context, name string, spec app.ServiceSpec) (api.SecretChange, error) {
	return call(ctx, c, api.SetService.At(name), spec)
}

// RemoveService deletes a service, or returns ErrConflict if the service still has bindings.
func (c *Client) RemoveService(ctx context.Context, name string) error {
	return send(ctx, c, api.RemoveService.At(name), nil)
}
