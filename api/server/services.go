package server

import (
	"encoding/json"
	"fmt"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// A service is stored as a secret, see app.ServiceSecret.

// services returns the services of a project, or with "" of all, whose name is wanted, with their credentials.
func (s *server) services(project string, wanted func(name string) bool) []app.Service {
	all := []app.Service{}
	for _, secret := range s.cfg.Secrets.Secrets(project) {
		name, ok := app.SecretService(secret.Name)
		if !ok || !wanted(name) {
			continue
		}
		x := app.Service{Name: name, ChangedAt: secret.ChangedAt, UsedBy: secret.UsedBy}
		if content, err := s.cfg.Secrets.ServiceContent(name); err != nil || json.Unmarshal(content, &x.ServiceSpec) != nil {
			x.Problem = "its credentials can't be read: set them again"
		}
		if x.Template != "" {
			x.Server = s.cfg.Databases.Server(name)
		}
		all = append(all, x)
	}

	return all
}

func (s *server) listServices(c *gin.Context) ([]app.Service, error) {
	return s.listedServices(askedProject(c)), nil
}

// listedServices is services with the variables in place of the credentials.
func (s *server) listedServices(project string) []app.Service {
	all := s.services(project, func(string) bool { return true })
	specs := map[string]app.ServiceSpec{}
	for _, x := range all {
		specs[x.Name] = x.ServiceSpec
	}

	for i, x := range all {
		var clients []app.App
		statuses, _ := s.cfg.Apps.StatusesOf(x.UsedBy) // the others are tasks and schedules
		for _, status := range statuses {
			clients = append(clients, status.App)
		}

		get := func(short string) (app.ServiceSpec, error) {
			return specs[app.JoinName(short, app.ProjectOf(x.Name))], nil
		}
		all[i].Variables = app.VariablesOf(x, clients, get)
		all[i].Credentials = nil
	}
	return all
}

func (s *server) showService(c *gin.Context) (app.Service, error) {
	return s.findService(c.Param("name"))
}

func (s *server) findService(wanted string) (app.Service, error) {
	found := s.services(app.ProjectOf(wanted), func(name string) bool { return name == wanted })
	if len(found) == 0 {
		return app.Service{}, fmt.Errorf("service %.200q %w", wanted, app.ErrNotFound)
	}
	return found[0], nil
}

func (s *server) setService(c *gin.Context, spec app.ServiceSpec) (api.SecretChange, error) {
	x := app.Service{Name: c.Param("name"), ServiceSpec: spec}
	before, _ := s.findService(x.Name) // it may be new
	x.Template = before.Template
	x.URLVariable = before.URLVariable
	if x.Template != "" && x.App != before.App {
		return api.SecretChange{}, app.Invalid("%s is a database with its own app: add a service with another name instead", x.Name)
	}

	err := x.Validate()
	if err == nil && x.App != "" && x.Port == 0 {
		x.Port, err = s.primaryPort(app.JoinName(x.App, app.ProjectOf(x.Name)))
	}
	if err != nil {
		return api.SecretChange{}, err
	}

	content, _ := json.Marshal(x.ServiceSpec) // Validate has tried it
	return s.cfg.Secrets.SetSecret(c.Request.Context(), app.ServiceSecret(x.Name), content, false)
}

func (s *server) primaryPort(name string) (int, error) {
	st, err := s.cfg.Apps.Status(name)
	if err != nil {
		return 0, err
	}
	if ports := st.KnownPorts(); len(ports) > 0 {
		return ports[0], nil
	}
	return 0, app.Invalid("the port of %s is only known while it runs: start it, or name the port with --port", name)
}

func (s *server) removeService(c *gin.Context) error {
	if x, err := s.findService(c.Param("name")); err == nil && x.Template == "" && x.Problem == "" {
		return s.cfg.Secrets.RemoveSecret(c.Request.Context(), app.ServiceSecret(x.Name))
	}
	return s.cfg.Databases.Remove(c.Request.Context(), c.Param("name"), boolQuery(c, "data"))
}
