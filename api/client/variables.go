package client

import (
	"context"
	"errors"

	"lattice/api"
	"lattice/app"
)

// Variables returns the variables of all projects, without their values.
func (c *Client) Variables(ctx context.Context) ([]app.Variable, error) {
	return c.call(ctx, api.ListVariables, nil)
}

// VariableValues returns the values that a deploy of a project can use. There are none if the user can't deploy that project anyway.
func (c *Client) VariableValues(ctx context.Context, project string) (app.ProjectVariables, error) {
	vars, err := c.call(ctx, api.GetVariables.At(project), nil)
	if errors.Is(err, app.ErrNotFound) || errors.Is(err, app.ErrForbidden) {
		return app.ProjectVariables{}, nil
	}
	return vars, err
}

// ChangeVariables returns the releases that a change has begun, without waiting for them. The change is stored when one
// of them succeeds, or at once if there are none.
func (c *Client) ChangeVariables(ctx context.Context, project string, change app.VariablesChange) ([]app.Release, error) {
	return c.call(ctx, api.ChangeVariables.At(project), change)
}

// PurgeVariables deletes the variables and the releases of a project, or returns ErrConflict if it still has apps.
func (c *Client) PurgeVariables(ctx context.Context, project string) error {
	_, err := c.call(ctx, api.PurgeVariables.At(project), nil)
	return err
}
