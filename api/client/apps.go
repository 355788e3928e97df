package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Ping checks that a brain responds. No token is needed.
func (c *Client) Ping(ctx context.Context) error {
	return c.send(ctx, api.Ping, nil)
}

// CreateApp creates an app and returns the stored app, or ErrExists if the name is taken.
func (c *Client) CreateApp(ctx context.Context, a app.App) (app.App, error) {
	return c.call(ctx, api.CreateApp, a)
}

// Apps returns all apps, sorted by name.
func (c *Client) Apps(ctx context.Context) ([]app.Status, error) {
	return c.call(ctx, api.ListApps, nil)
}

// App returns the named app, or ErrNotFound.
func (c *Client) App(ctx context.Context, name string) (app.Status, error) {
	return c.call(ctx, api.GetApp.At(name), nil)
}

// WatchApps streams the results of Apps; see WatchApp.
func (c *Client) WatchApps(ctx context.Context, fn func([]app.Status) error) error {
	return c.stream(ctx, api.ListApps.With("watch", true), nil, fn)
}

// WatchApp calls fn with the app's current state, and again after changes. Changes that happen while fn runs are
// combined into a single call. WatchApp always returns an error: the error from ctx or fn, ErrNotFound after the app
// was removed, or ErrUnavailable.
func (c *Client) WatchApp(ctx context.Context, name string, fn func(app.Status) error) error {
	return c.stream(ctx, api.GetApp.At(name).With("watch", true), nil, fn)
}

// Scale sets the number of instances and returns the updated app.
func (c *Client) Scale(ctx context.Context, name string, instances int) (app.App, error) {
	return c.call(ctx, api.ScaleApp.At(name), api.ScaleRequest{Instances: &instances})
}

// SetClient sets whether another app, of another project, may connect to the app.
func (c *Client) SetClient(ctx context.Context, name, client string, connected bool) (app.App, error) {
	e := api.DisconnectApp
	if connected {
		e = api.ConnectApp
	}
	return c.call(ctx, e.At(name, client), nil)
}

// UpdateApp replaces the app's specification and returns the stored app, or ErrConflict if the app has changed since
// a.Revision. With pull, the brain asks the registry again which digest the image's tag refers to.
func (c *Client) UpdateApp(ctx context.Context, a app.App, o app.RolloutOptions, pull bool) (app.App, error) {
	return c.call(ctx, api.UpdateApp.At(a.Name), api.UpdateRequest{App: a, RolloutOptions: o, Pull: pull})
}

// RemoveApp deletes an app, including the app's volumes if volumes is true. Instances may still be stopping when the
// call returns.
func (c *Client) RemoveApp(ctx context.Context, name string, volumes bool) error {
	return c.send(ctx, api.RemoveApp.At(name).With("volumes", volumes), nil)
}

// Revisions returns all revisions of the app, newest first. Their environments contain secrets.
func (c *Client) Revisions(ctx context.Context, name string) ([]app.Revision, error) {
	compared, err := c.call(ctx, api.ListRevisions.At(name), nil)
	all := make([]app.Revision, len(compared))
	for i, r := range compared {
		all[i] = r.Revision
	}
	return all, err
}

// Rollback returns to an earlier revision; 0 means the previous revision.
func (c *Client) Rollback(ctx context.Context, name string, revision uint64) (app.App, error) {
	return c.call(ctx, api.RollBackApp.At(name), api.RollbackRequest{Revision: revision})
}

// Restart replaces the container of the instance with the given index. A negative index restarts all instances, a few
// at a time.
func (c *Client) Restart(ctx context.Context, name string, index int) (app.App, error) {
	var r api.RestartRequest
	if index >= 0 {
		r.Index = &index
	}
	return c.call(ctx, api.RestartApp.At(name), r)
}

// SetStopped stops or starts all instances of an app. A stopped app is not removed.
func (c *Client) SetStopped(ctx context.Context, name string, stopped bool) (app.App, error) {
	e := api.StartApp
	if stopped {
		e = api.StopApp
	}
	return c.call(ctx, e.At(name), nil)
}

// Order starts, stops, restarts, signals or pauses the containers of a Compose service, without waiting for the order
// to take effect.
func (c *Client) Order(ctx context.Context, name string, o app.Order) (app.App, error) {
	return c.call(ctx, api.OrderApp.At(name), o)
}

// Promote continues a paused canary rollout.
func (c *Client) Promote(ctx context.Context, name string) (app.App, error) {
	return c.call(ctx, api.PromoteApp.At(name), nil)
}

// DryRunCreate returns the predicted effect of CreateApp, or the same errors, without changing anything.
func (c *Client) DryRunCreate(ctx context.Context, a app.App) (app.DryRun, error) {
	return c.call(ctx, api.DryRunCreateApp, a)
}

// DryRunUpdate returns the predicted effect of UpdateApp.
func (c *Client) DryRunUpdate(ctx context.Context, a app.App, o app.RolloutOptions) (app.DryRun, error) {
	return c.call(ctx, api.DryRunUpdateApp.At(a.Name), api.UpdateRequest{App: a, RolloutOptions: o})
}

// DryRunScale returns the predicted effect of Scale.
func (c *Client) DryRunScale(ctx context.Context, name string, instances int) (app.DryRun, error) {
	return c.call(ctx, api.DryRunScaleApp.At(name), api.ScaleRequest{Instances: &instances})
}

// Features returns all features, sorted by name.
func (c *Client) Features(ctx context.Context) ([]app.Feature, error) {
	return c.call(ctx, api.ListFeatures, nil)
}

// SetFeature enables or disables a feature. The error is ErrNotFound for an unknown feature.
func (c *Client) SetFeature(ctx context.Context, name string, enabled bool) (app.Feature, error) {
	return c.call(ctx, api.SetFeature.At(name), api.FeatureRequest{Enabled: &enabled})
}

// Projects returns the projects that have apps or settings, sorted by name.
func (c *Client) Projects(ctx context.Context) ([]app.Project, error) {
	return c.call(ctx, api.ListProjects, nil)
}

// ChangeProject changes settings of a project, which need not have apps.
func (c *Client) ChangeProject(ctx context.Context, name string, change api.ProjectChange) (app.Project, error) {
	return c.call(ctx, api.ChangeProject.At(name), change)
}

// DryRunChangeProject returns the predicted effect of ChangeProject.
func (c *Client) DryRunChangeProject(ctx context.Context, name string, change api.ProjectChange) (api.ProjectChangePlan, error) {
	return c.call(ctx, api.DryRunChangeProject.At(name), change)
}

// ChangeProjectSleep changes the default sleep settings for the apps of a project.
func (c *Client) ChangeProjectSleep(ctx context.Context, name string, change api.SleepChange) (app.Project, error) {
	return c.call(ctx, api.ChangeProjectSleep.At(name), change)
}

// SetProjectFollow sets the default automatic-update settings for the apps of a project.
func (c *Client) SetProjectFollow(ctx context.Context, name string, f app.Follow) (app.Project, error) {
	return c.call(ctx, api.SetProjectFollow.At(name), f)
}

// Routes returns the router's current routes.
func (c *Client) Routes(ctx context.Context) ([]app.RouteStatus, error) {
	return c.call(ctx, api.ListRoutes, nil)
}

// Requests returns the HTTP requests of an app during the last hour, in intervals of ten seconds, oldest first. Intervals without
// requests are left out, and the result is empty for an unknown app.
func (c *Client) Requests(ctx context.Context, name string) ([]app.RequestCount, error) {
	series, err := c.call(ctx, api.GetMetrics.With("app", name), nil)
	return series.Requests(), err
}
