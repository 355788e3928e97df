package server

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// A service is stored as a secret, see app.ServiceSecret.

// services returns the services whose name is wanted, with their credentials.
func (s *server) services(wanted func(name string) bool) []app.Service {
	all := []app.Service{}
	for _, secret := range s.cfg.Secrets.Secrets() {
		name, ok := app.SecretService(secret.Name)
		if !ok || !wanted(name) {
			continue
		}
		x := app.Service{Name: name, ChangedAt: secret.ChangedAt, UsedBy: secret.UsedBy}
		if content, err := s.cfg.Secrets.ServiceContent(name); err != nil || json.Unmarshal(content, &x.ServiceSpec) != nil {
			x.Problem = "its credentials can't be read: set them again"
		}
		all = append(all, x)
	}
	return all
}

func (s *server) listServices(c *gin.Context) {
	all := s.services(callerOf(c).Sees)
	for i := range all {
		all[i].Credentials = nil
	}
	s.writeJSON(c, http.StatusOK, all)
}

func (s *server) showService(c *gin.Context) {
	found := s.services(func(name string) bool { return name == c.Param("name") })
	if len(found) == 0 {
		s.respondError(c, fmt.Errorf("service %.200q %w", c.Param("name"), app.ErrNotFound))
		return
	}
	s.writeJSON(c, http.StatusOK, found[0])
}

func (s *server) setService(c *gin.Context) {
	x := app.Service{Name: c.Param("name")}
	err := readStrict(c, &x.ServiceSpec)
	if err == nil {
		err = x.Validate()
	}
	if err == nil && x.App != "" && x.Port == 0 {
		x.Port, err = s.primaryPort(app.JoinName(x.App, app.ProjectOf(x.Name)))
	}
	var change api.SecretChange
	if err == nil {
		content, _ := json.Marshal(x.ServiceSpec) // Validate has tried it
		change, err = s.cfg.Secrets.SetSecret(c.Request.Context(), app.ServiceSecret(x.Name), content, false)
	}
	s.respond(c, http.StatusOK, change, err)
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

func (s *server) removeService(c *gin.Context) {
	s.respondNoContent(c, s.cfg.Secrets.RemoveSecret(c.Request.Context(), app.ServiceSecret(c.Param("name"))))
}
