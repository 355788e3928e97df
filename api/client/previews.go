package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Previews returns the previews of a project, sorted by branch.
func (c *Client) Previews(ctx context.Context, project string) ([]app.Preview, error) {
	return c.call(ctx, api.ListPreviews.At(project), nil)
}

// ProvidePreview creates the preview of a branch, or postpones its expiry. Call AwaitFork, and then UploadDeploy.
func (c *Client) ProvidePreview(ctx context.Context, project string, r app.PreviewRequest) (app.Preview, error) {
	return c.call(ctx, api.ProvidePreview.At(project), r)
}

// PlanDrill sets the schedule and the check of a project's restore drills. Empty settings also delete the results.
func (c *Client) PlanDrill(ctx context.Context, project string, s app.DrillSettings) error {
	return c.send(ctx, api.PlanDrill.At(project), s)
}

// RunDrill tries a project's newest backup in a fork, and returns an error unless that works.
func (c *Client) RunDrill(ctx context.Context, project string, progress func(string)) (app.Drill, error) {
	var passed *app.Drill
	err := c.operate(ctx, api.RunDrill.At(project), nil, func(p app.DrillProgress) error {
		passed = p.Passed
		if p.Step != "" {
			progress(p.Step)
		}
		return nil
	})
	if passed == nil {
		return app.Drill{}, err
	}
	return *passed, nil
}
