package api

import (
	"net/http"

	"lattice/app"
)

var replaceCatalogParam = param[bool](InQuery, "replace", "Replace the catalogue of that name, instead of adding one.")

// The endpoints for catalogues and their templates.
var (
	ListCatalogs = declare[None, []app.Catalog]("catalogs.listCatalogs", "GET /catalogs", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "List the catalogues",
		Returns: "The catalogues, sorted by name.",
	})
	AddCatalog = declare[app.CatalogSource, app.Catalog]("catalogs.addCatalog", "PUT /catalogs/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Params:  []Param{replaceCatalogParam},
		Summary: "Add a Git repository as a catalogue",
		Returns: "The catalogue, once it has been fetched.",
	})
	UploadCatalog = declare[None, app.Catalog]("catalogs.uploadCatalog", "POST /catalogs/:name/upload", Operation{
		Role:     Admins,
		Scope:    WholeCluster,
		Consumes: "application/gzip",
		Params:   []Param{replaceCatalogParam},
		Summary:  "Add a directory as a catalogue. The body is a gzipped tar archive.",
		Returns:  "The catalogue.",
	})
	UpdateCatalog = declare[None, app.Catalog]("catalogs.updateCatalog", "POST /catalogs/:name/update", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Fetch a catalogue's repository again",
		Returns: "The catalogue. No project changes.",
	})
	RemoveCatalog = declare[None, None]("catalogs.removeCatalog", "DELETE /catalogs/:name", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Remove a catalogue",
		Returns: "It was removed. No project changes.",
	})

	ListTemplates = declare[None, []app.Template]("catalogs.listTemplates", "GET /templates", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Search the templates of all catalogues",
		Returns: "The templates. Those whose names match come first.",
		Params:  []Param{param[string](InQuery, "search", "Words that must all be in the name, the description or the tags.")},
	})
	GetTemplate = declare[None, app.TemplateDetails]("catalogs.getTemplate", "GET /templates/:template", Operation{
		Role:    Viewers,
		Scope:   NoProject,
		Summary: "Get a template as an ordinary Compose project",
		Returns: "The files, and the names of the variables.",
		Params: []Param{
			param[string](InQuery, "catalog", "The catalogue, if several have a template of that name."),
			param[string](InQuery, "project", "The project's name, for the routes. Nothing is read from that project."),
			param[string](InQuery, "host", "The host of the first route."),
		},
	})
	DeployTemplate = declare[app.TemplateRequest, app.TemplateDeploy]("catalogs.deployTemplate", "POST /deploys/template", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Status:  http.StatusAccepted,
		Summary: "Deploy a template as a new project, with the rights of a `git push`. If its plan fails, nothing is created.",
		Returns: "The files and the deploy, which goes on in the background. The project keeps its variables even if that fails.",
		Params:  []Param{param[bool](InQuery, "export", "Only store the variables, for files that are adapted before their first deploy.")},
	}).naming(func(r app.TemplateRequest) Subjects { return worksIn(r.Project) })
	DryRunDeployTemplate = dryRunOf[app.TemplateDeploy](DeployTemplate)
)
