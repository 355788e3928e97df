package client

import (
	"context"

	"lattice/api"
	"lattice/app"
	"lattice/app/appform"
)

// This file has requests for clients like the dashboard, which leave to the brain what ltc does itself.

// DraftAppUpdate translates a form to an argument for UpdateApp, and changes nothing. Mistakes in the form are in the result.
func (c *Client) DraftAppUpdate(ctx context.Context, name string, form appform.UpdateForm) (appform.AppDraft, error) {
	return c.call(ctx, api.DraftAppUpdate.At(name), form)
}

// ReleaseFiles returns the files of the successful release with the given ID.
func (c *Client) ReleaseFiles(ctx context.Context, id string) (api.ReleaseFiles, error) {
	return c.call(ctx, api.GetReleaseFiles.At(id), nil)
}

// EditRelease starts to deploy changed files. The error is app.ErrConflict if a later release has changed them, too.
func (c *Client) EditRelease(ctx context.Context, id string, edit api.ReleaseEdit) (app.Release, error) {
	return c.call(ctx, api.EditRelease.At(id), edit)
}
