package server

import (
	"maps"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// Variables manages the variables of projects. All methods can be called concurrently.
type Variables interface {
	ListVariables() []app.Variable // of all projects, without values

	// VariablesFor returns the values of a project, and marks those that are foreign to who.
	VariablesFor(who app.Principal, project string) (app.ProjectVariables, error)

	// ChangeVariables begins the releases for a change, which is stored when one of them succeeds. If there are none, it
	// is stored at once.
	ChangeVariables(who app.Principal, project string, change app.VariablesChange) ([]app.Release, error)

	// ParseEnvFile returns the variables in the text of a .env file, or an ErrInvalid that contains none of it.
	ParseEnvFile(text string) (app.EnvFileValues, error)

	// Purge deletes the variables and the releases of a project. The error is ErrConflict if it has apps, or is being deployed,
	// and ErrNotFound if there is nothing to delete.
	Purge(project string) error
}

func (s *server) listVariables(c *gin.Context) ([]app.Variable, error) {
	if s.cfg.Deploys == nil {
		return nil, nil
	}

	all := s.cfg.Deploys.ListVariables()
	services := s.listedServices(askedProject(c))
	for i, v := range all {
		if v.From == "" {
			all[i].Hides = app.HiddenBy(map[string]string{v.Name: ""}, v.Project, services)[v.Name]
		}
	}
	return all, nil
}

func (s *server) showVariables(c *gin.Context) (app.ProjectVariables, error) {
	if s.cfg.Deploys == nil {
		return app.ProjectVariables{}, nil
	}

	who, project := callerOf(c), c.Param("project")
	vars, err := s.cfg.Deploys.VariablesFor(who, project)
	if err == nil && len(vars.List()) > 0 && who.ID != "" && who.Deploy == nil { // the brain's own work shows them to nobody
		s.emit(app.Event{Kind: app.EventAuditRead, Actor: who.Name, Message: "read the variables of " + project})
	}
	return vars, err
}

func (s *server) changeVariables(c *gin.Context, change app.VariablesChange) ([]app.Release, error) {
	project := c.Param("project")
	if err := s.checkBindingsStay(project, change.Set); err != nil && !change.Force {
		return nil, err
	}
	return s.cfg.Deploys.ChangeVariables(callerOf(c), project, change)
}

// checkBindingsStay returns an ErrConflict if a new variable would replace the URL of one of the project's databases.
func (s *server) checkBindingsStay(project string, set map[string]string) error {
	if len(set) == 0 || s.cfg.Deploys == nil {
		return nil
	}

	services := s.listedServices(project)
	hidden := app.NewlyHiddenBy(set, project, services, s.cfg.Deploys.ListVariables())
	if len(hidden) == 0 {
		return nil
	}

	name := slices.Min(slices.Collect(maps.Keys(hidden)))
	return app.Conflict("nothing was changed, because %s would replace the URL that bound apps get from %s: leave it out, "+
		"or run 'ltc env set --project %s --force %[1]s=VALUE'", name, hidden[name], project)
}

func (s *server) parseEnvFile(_ *gin.Context, f app.EnvFile) (app.EnvFileValues, error) {
	parsed, err := s.cfg.Deploys.ParseEnvFile(f.Text)
	if err != nil || f.Project == "" {
		return parsed, err
	}

	parsed.LeftOut = app.NewlyHiddenBy(parsed.Values, f.Project, s.listedServices(f.Project), s.cfg.Deploys.ListVariables())
	for name := range parsed.LeftOut {
		delete(parsed.Values, name)
	}
	return parsed, nil
}

func (s *server) purgeVariables(c *gin.Context) error {
	project := c.Param("project")
	if _, err := s.cfg.Repositories.Repository(project); err == nil {
		return app.Conflict("the project %s follows a repository, whose next commit would be deployed without its variables: "+
			"run 'ltc repository remove %[1]s' first", project)
	}
	return s.cfg.Deploys.Purge(project)
}
