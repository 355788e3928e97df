package client

import (
	"context"
	"io"
	"strings"

	"lattice/api"
	"lattice/app"
)

// Catalogs returns the catalogues, sorted by name.
func (c *Client) Catalogs(ctx context.Context) ([]app.Catalog, error) {
	return c.call(ctx, api.ListCatalogs, nil)
}

// AddCatalog adds or replaces a catalogue. The call waits for a download, and so has no timeout.
func (c *Client) AddCatalog(ctx context.Context, name string, source app.CatalogSource, replace bool) (app.Catalog, error) {
	return c.callSlow(ctx, api.AddCatalog.At(name).With("replace", replace), source)
}

// UploadCatalog adds or replaces a catalogue with the tar stream that write makes.
func (c *Client) UploadCatalog(ctx context.Context, name string, replace bool, write func(io.Writer) error) (app.Catalog, error) {
	return c.upload(ctx, api.UploadCatalog.At(name).With("replace", replace), write)
}

// UpdateCatalog fetches a catalogue's repository again, without a timeout.
func (c *Client) UpdateCatalog(ctx context.Context, name string) (app.Catalog, error) {
	return c.callSlow(ctx, api.UpdateCatalog.At(name), nil)
}

// RemoveCatalog removes a catalogue. The projects that were made from it stay.
func (c *Client) RemoveCatalog(ctx context.Context, name string) error {
	return c.send(ctx, api.RemoveCatalog.At(name), nil)
}

// Templates returns the templates that match all the words of a search.
func (c *Client) Templates(ctx context.Context, search string) ([]app.Template, error) {
	return c.call(ctx, api.ListTemplates.With("search", search), nil)
}

// Template returns the files that a request would deploy. Without a project, the brain suggests one.
func (c *Client) Template(ctx context.Context, r app.TemplateRequest) (app.TemplateDetails, error) {
	e := api.GetTemplate.At(r.Template)
	if catalog, name, ok := strings.Cut(r.Template, "/"); ok {
		e = e.At(name).With("catalog", catalog)
	}
	return c.call(ctx, e.With("project", r.Project).With("host", r.Host), nil)
}

// DeployTemplate begins to deploy a template as a new project.
func (c *Client) DeployTemplate(ctx context.Context, r app.TemplateRequest) (app.TemplateDeploy, error) {
	return c.call(ctx, api.DeployTemplate, r)
}

// ExportTemplate gives a new project the variables of a template, and deploys nothing.
func (c *Client) ExportTemplate(ctx context.Context, r app.TemplateRequest) error {
	_, err := c.call(ctx, api.DeployTemplate.With("export", true), r)
	return err
}

// PlanTemplate is DeployTemplate without any change.
func (c *Client) PlanTemplate(ctx context.Context, r app.TemplateRequest) (app.TemplateDeploy, error) {
	return c.call(ctx, api.DryRunDeployTemplate, r)
}
