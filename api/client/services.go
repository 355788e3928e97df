package client

import (
	"context"
	"errors"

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

// RemoveService deletes a service, or returns ErrConflict if the service still has bindings. A managed service's data is kept.
func (c *Client) RemoveService(ctx context.Context, name string) error {
	return send(ctx, c, api.RemoveService.At(name), nil)
}

// RemoveServiceAndData is RemoveService, and also deletes a managed service's volumes. The service may have been removed earlier.
func (c *Client) RemoveServiceAndData(ctx context.Context, name string) error {
	return send(ctx, c, api.RemoveService.At(name).With("data", true), nil)
}

// ServiceTemplates returns the databases that CreateService can create, sorted by name.
func (c *Client) ServiceTemplates(ctx context.Context) ([]app.ServiceTemplate, error) {
	return call(ctx, c, api.ListServiceTemplates, nil)
}

// CreateService creates a managed service, and returns it without credentials. Its app has the same name, and is still starting.
func (c *Client) CreateService(ctx context.Context, name string, r api.ServiceRequest) (app.Service, error) {
	return call(ctx, c, api.CreateService.At(name), r)
}

// BindService binds the app with a unique name to a service in its project.
func (c *Client) BindService(ctx context.Context, name string, b app.ServiceBinding) (api.BindingResult, error) {
	return call(ctx, c, api.BindService.At(name, b.Service), api.BindingRequest{Name: b.Name})
}

// UnbindService undoes BindService, or returns ErrNotFound if there is no such binding.
func (c *Client) UnbindService(ctx context.Context, name, service string) (api.BindingResult, error) {
	return call(ctx, c, api.UnbindService.At(name, service), nil)
}

// UpgradeService moves a managed service to another image or tag, and calls step as it goes. If ctx ends, the old version runs again.
func (c *Client) UpgradeService(ctx context.Context, name, image string, step func(string)) (app.ServiceServer, error) {
	return changeVersion(ctx, c, api.UpgradeService.At(name), api.ServiceUpgrade{Image: image}, step)
}

// RollBackService returns a managed service to the image and the data that the last upgrade or rollback has replaced.
func (c *Client) RollBackService(ctx context.Context, name string, step func(string)) (app.ServiceServer, error) {
	return changeVersion(ctx, c, api.RollBackService.At(name), nil, step)
}

func changeVersion[In any](
	ctx context.Context, c *Client, e api.Endpoint[In, api.ServiceProgress], in In, step func(string),
) (result app.ServiceServer, err error) {
	err = operate(ctx, c, e, in, func(p api.ServiceProgress) error {
		if p.Result != nil {
			result = *p.Result
		} else {
			step(p.Step)
		}
		return nil
	})
	if errors.Is(err, errStreamEnded) && result.Image != "" {
		err = nil
	}
	return result, err
}
