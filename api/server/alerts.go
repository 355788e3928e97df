package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Alerts manages alerts, their receivers and silences. All methods can be called concurrently, and the caller owns their results.
type Alerts interface {
	Alerts() []app.Alert // those that are open, the newest first

	Receivers() []app.AlertReceiver // sorted by name, without secrets
	AddReceiver(r app.AlertReceiver) (app.AlertReceiver, error)
	RemoveReceiver(name string) error
	TestReceiver(ctx context.Context, name string) error

	Silences() []app.Silence // those that haven't ended
	AddSilence(s app.Silence) (app.Silence, error)
	RemoveSilence(id string) error
}

// seesAlertsOf reports whether the caller sees the alerts, receivers and silences of a project, or with "" those of the cluster.
func seesAlertsOf(who app.Principal, project string) bool {
	return who.HasAllProjects() || project != "" && who.HasProject(project)
}

// checkAlertsOf returns an ErrForbidden unless the caller may change the receivers and silences of a project, or with "" those of
// the cluster.
func checkAlertsOf(who app.Principal, project string) error {
	switch {
	case project == "" && !who.IsAdmin():
		return app.Forbidden("only admins can do this for the whole cluster: choose a project with --project")
	case project != "" && !who.HasProject(project):
		return api.Errorf(api.ErrForbidden, "%s has no access to the project %s, only to %s: choose it with --project",
			who.Name, project, who.ProjectsText())
	}
	return nil
}

// ownProject returns the project for a request that names none. For an admin it's "", the whole cluster.
func ownProject(who app.Principal, named string) string {
	switch {
	case named != "" || who.IsAdmin():
		return named
	case len(who.Projects) == 1 && !strings.ContainsAny(who.Projects[0], "*?["):
		return who.Projects[0]
	}
	return app.DefaultProject
}

func (s *server) listAlerts(c *gin.Context) {
	who := callerOf(c)
	all := slices.DeleteFunc(s.cfg.Alerts.Alerts(), func(a app.Alert) bool {
		return !seesAlertsOf(who, a.Project) || who.HasAllProjects() && a.PartOf != ""
	})
	for i, a := range all {
		if mustRedact(c) && a.Rule == app.AlertDeploy { // as in shownDeploy
			all[i].Cause, all[i].Command, all[i].Advice = "Only editors can see why.", "", ""
		}
	}
	s.writeJSON(c, http.StatusOK, nonNil(all))
}

func (s *server) visibleReceivers(c *gin.Context) []app.AlertReceiver {
	return slices.DeleteFunc(s.cfg.Alerts.Receivers(), func(r app.AlertReceiver) bool { return !seesAlertsOf(callerOf(c), r.Project) })
}

func (s *server) listReceivers(c *gin.Context) {
	s.writeJSON(c, http.StatusOK, nonNil(s.visibleReceivers(c)))
}

func (s *server) addReceiver(c *gin.Context) {
	var r app.AlertReceiver
	who, err := callerOf(c), readStrict(c, &r)
	r.Owner = who.Owner()
	if r.User = ""; !who.IsAdmin() {
		r.User = who.Name
	}
	if r.Heartbeat == 0 {
		r.Project = ownProject(who, r.Project)
	}
	if r.Name != "" && !strings.Contains(r.Name, ".") {
		r.Name = app.JoinName(r.Name, r.Project)
	}
	if err = cmp.Or(err, checkAlertsOf(who, r.Project), r.Validate()); err == nil {
		r, err = s.cfg.Alerts.AddReceiver(r)
	}
	s.respond(c, http.StatusCreated, r, err)
}

// checkReceiver returns an error unless the caller may use the receiver of the request.
func (s *server) checkReceiver(c *gin.Context) error {
	name, all := c.Param("name"), s.visibleReceivers(c)
	if i := slices.IndexFunc(all, func(r app.AlertReceiver) bool { return r.Name == name }); i >= 0 {
		return checkAlertsOf(callerOf(c), all[i].Project)
	}
	if callerOf(c).IsAdmin() { // it may be damaged
		return nil
	}
	return fmt.Errorf("receiver %.200q %w", name, app.ErrNotFound)
}

func (s *server) removeReceiver(c *gin.Context) {
	err := s.checkReceiver(c)
	if err == nil {
		err = s.cfg.Alerts.RemoveReceiver(c.Param("name"))
	}
	s.respondNoContent(c, err)
}

func (s *server) testReceiver(c *gin.Context) {
	err := s.checkReceiver(c)
	if err == nil {
		err = s.cfg.Alerts.TestReceiver(c.Request.Context(), c.Param("name"))
	}
	s.respondNoContent(c, err)
}

func (s *server) visibleSilences(c *gin.Context) []app.Silence {
	return slices.DeleteFunc(s.cfg.Alerts.Silences(), func(v app.Silence) bool { return !seesAlertsOf(callerOf(c), v.Project) })
}

func (s *server) listSilences(c *gin.Context) {
	s.writeJSON(c, http.StatusOK, nonNil(s.visibleSilences(c)))
}

func (s *server) addSilence(c *gin.Context) {
	var v app.Silence
	who, err := callerOf(c), readStrict(c, &v)
	v.User, v.Project = who.Name, ownProject(who, v.Project)
	if err = cmp.Or(err, checkAlertsOf(who, v.Project), v.Validate(time.Now())); err == nil {
		v, err = s.cfg.Alerts.AddSilence(v)
	}
	s.respond(c, http.StatusCreated, v, err)
}

func (s *server) removeSilence(c *gin.Context) {
	id, all := c.Param("id"), s.visibleSilences(c)
	err := fmt.Errorf("silence %.200q %w", id, app.ErrNotFound)
	if i := slices.IndexFunc(all, func(v app.Silence) bool { return v.ID == id }); i >= 0 {
		if err = checkAlertsOf(callerOf(c), all[i].Project); err == nil {
			err = s.cfg.Alerts.RemoveSilence(id)
		}
	}
	s.respondNoContent(c, err)
}
