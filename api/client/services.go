package client

import (
	"context"
	"errors"

	"lattice/api"
	"lattice/app"
)

// Services returns all services without their credentials, sorted by name.
func (c *Client) Services(ctx context.Context) ([]app.Service, error) {
	return c.call(ctx, api.ListServices, nil)
}

// Service returns a service, including credentials. Viewers get ErrForbidden.
func (c *Client) Service(ctx context.Context, name string) (app.Service, error) {
	return c.call(ctx, api.GetService.At(name), nil)
}

// SetService creates or replaces a service. Bound apps get new containers.
func (c *Client) SetService(ctx context.Context, name string, spec app.ServiceSpec) (api.SecretChange, error) {
	return c.call(ctx, api.SetService.At(name), spec)
}

// RemoveService deletes a service, or returns ErrConflict if the service still has bindings. A managed database's data is kept.
func (c *Client) RemoveService(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveService.At(name), nil)
}

// RemoveServiceAndData is RemoveService, and also deletes a managed database's volumes. The service may have been removed earlier.
func (c *Client) RemoveServiceAndData(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveService.At(name).With("data", true), nil)
}

// DatabaseTemplates returns the databases that CreateService can create, sorted by name.
func (c *Client) DatabaseTemplates(ctx context.Context) ([]app.DatabaseTemplate, error) {
	return c.call(ctx, api.ListServiceTemplates, nil)
}

// CreateDatabase creates a managed database, and returns it without credentials. Its app has the same name, and is still starting.
func (c *Client) CreateDatabase(ctx context.Context, name string, r api.DatabaseRequest) (app.Service, error) {
	return c.call(ctx, api.CreateService.At(name), r)
}

// BindService binds the app with a unique name to a service in its project.
func (c *Client) BindService(ctx context.Context, name string, b app.ServiceBinding) (api.BindingResult, error) {
	return c.call(ctx, api.BindService.At(name, b.Service), api.BindingRequest{Name: b.Name})
}

// UnbindService undoes BindService, or returns ErrNotFound if there is no such binding.
func (c *Client) UnbindService(ctx context.Context, name, service string) (api.BindingResult, error) {
	return c.call(ctx, api.UnbindService.At(name, service), nil)
}

// UpgradeDatabase moves a managed database to another image or tag, and calls step as it goes. If ctx ends, the old version runs again.
func (c *Client) UpgradeDatabase(ctx context.Context, name, image string, step func(string)) (app.Database, error) {
	return c.changeVersion(ctx, api.UpgradeService.At(name), api.DatabaseUpgrade{Image: image}, step)
}

// RollBackDatabase returns a managed database to the image and the data that the last upgrade or rollback has replaced.
func (c *Client) RollBackDatabase(ctx context.Context, name string, step func(string)) (app.Database, error) {
	return c.changeVersion(ctx, api.RollBackService.At(name), nil, step)
}

// RollBackDatabaseTo is RollBackDatabase for any of its kept volumes, given as an app.DatabaseVersion.Volume.
func (c *Client) RollBackDatabaseTo(ctx context.Context, name, volume string, step func(string)) (app.Database, error) {
	return c.changeVersion(ctx, api.RollBackService.At(name).With("volume", volume), nil, step)
}

// RestoreDatabase restores a managed database to a point in time, and returns the database that has that data.
func (c *Client) RestoreDatabase(ctx context.Context, name string, r api.DatabaseRestore, step func(string)) (app.Database, error) {
	return c.changeVersion(ctx, api.RestoreService.At(name), r, step)
}

// SetDatabaseRecovery changes the point-in-time recovery of a managed database.
func (c *Client) SetDatabaseRecovery(ctx context.Context, name string, r api.RecoverySettings) (app.Database, error) {
	return c.call(ctx, api.SetServiceRecovery.At(name), r)
}

// ChangeDatabasePassword gives a managed database a new password, and returns when its apps run with that.
func (c *Client) ChangeDatabasePassword(ctx context.Context, name string, step func(string)) (app.Database, error) {
	return c.changeVersion(ctx, api.ChangeServicePassword.At(name), nil, step)
}

// KeptData returns the data that has been replaced and is kept, newest first.
func (c *Client) KeptData(ctx context.Context) ([]app.KeptData, error) {
	return c.call(ctx, api.ListKeptData, nil)
}

func (c *Client) changeVersion[In any](
	ctx context.Context, e api.Endpoint[In, api.DatabaseProgress], in In, step func(string),
) (result app.Database, err error) {
	err = c.operate(ctx, e, in, func(p api.DatabaseProgress) error {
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
