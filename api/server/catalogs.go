package server

import (
	"context"
	"io"
	"path"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// Catalogs keeps the catalogues, and deploys their templates. All methods can be called concurrently.
type Catalogs interface {
	Catalogs() []app.Catalog // sorted by name

	// Add and Upload return ErrConflict for a name that is taken, or with replace ErrNotFound for one that isn't.
	Add(ctx context.Context, user, name string, source app.CatalogSource, replace bool) (app.Catalog, error)
	Upload(name string, archive io.Reader, replace bool) (app.Catalog, error)
	Update(ctx context.Context, user, name string) (app.Catalog, error)
	Remove(name string) error

	Search(words string) []app.Template

	// Show reads nothing from the request's project. Plan returns what Deploy would do, or why it would refuse.
	Show(who app.Principal, r app.TemplateRequest) (app.TemplateDetails, error)
	Plan(ctx context.Context, who app.Principal, r app.TemplateRequest) (app.TemplateDeploy, error)
	Deploy(ctx context.Context, who app.Principal, r app.TemplateRequest) (app.TemplateDeploy, error)

	// Export only stores the variables that Deploy would.
	Export(ctx context.Context, who app.Principal, r app.TemplateRequest) (app.TemplateDetails, error)
}

func (s *server) listCatalogs(*gin.Context) ([]app.Catalog, error) {
	if s.cfg.Catalogs == nil {
		return nil, nil
	}
	return s.cfg.Catalogs.Catalogs(), nil
}

func (s *server) addCatalog(c *gin.Context, source app.CatalogSource) (app.Catalog, error) {
	return s.cfg.Catalogs.Add(c.Request.Context(), callerOf(c).Name, c.Param("name"), source, boolQuery(c, "replace"))
}

func (s *server) uploadCatalog(c *gin.Context) (app.Catalog, error) {
	return s.cfg.Catalogs.Upload(c.Param("name"), archiveOf(c), boolQuery(c, "replace"))
}

func (s *server) updateCatalog(c *gin.Context) (app.Catalog, error) {
	return s.cfg.Catalogs.Update(c.Request.Context(), callerOf(c).Name, c.Param("name"))
}

func (s *server) removeCatalog(c *gin.Context) error { return s.cfg.Catalogs.Remove(c.Param("name")) }

func (s *server) listTemplates(c *gin.Context) ([]app.Template, error) {
	if s.cfg.Catalogs == nil {
		return nil, nil
	}
	return s.cfg.Catalogs.Search(c.Query("search")), nil
}

func (s *server) showTemplate(c *gin.Context) (app.TemplateDetails, error) {
	r := app.TemplateRequest{Template: path.Join(c.Query("catalog"), c.Param("template")), Project: c.Query("project"), Host: c.Query("host")}
	return s.cfg.Catalogs.Show(callerOf(c), r)
}

func (s *server) deployTemplate(c *gin.Context, r app.TemplateRequest) (app.TemplateDeploy, error) {
	if boolQuery(c, "export") {
		details, err := s.cfg.Catalogs.Export(c.Request.Context(), callerOf(c), r)
		return app.TemplateDeploy{Template: details}, err
	}
	return s.cfg.Catalogs.Deploy(c.Request.Context(), callerOf(c), r)
}

func (s *server) planTemplate(c *gin.Context, r app.TemplateRequest) (app.TemplateDeploy, error) {
	return s.cfg.Catalogs.Plan(c.Request.Context(), callerOf(c), r)
}
