package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Alerts manages alerts, their receivers and silences. All methods can be called concurrently, and the caller owns their results.
type Alerts interface {
	Alerts(project string) []app.Alert // the open alerts, newest first; "": all, also the cluster's

	Receivers() []app.AlertReceiver // sorted by name, without secrets
	AddReceiver(r app.AlertReceiver) (app.AlertReceiver, error)
	RemoveReceiver(name string) error
	TestReceiver(ctx context.Context, name string) error

	Silences() []app.Silence // the silences that haven't ended
	AddSilence(s app.Silence) (app.Silence, error)
	RemoveSilence(id string) error
}

// checkAlertsOf returns an ErrForbidden unless the caller may change the receivers and silences of a project, or of the
// cluster if project is "".
func checkAlertsOf(who app.Principal, project string) error {
	if project == "" && !who.IsAdmin() {
		return errClusterNeedsAdmin
	}
	return checkAccess(who, project)
}

// ownProject returns the named project, or else the caller's default. The default for an admin is "", the whole
// cluster.
func ownProject(who app.Principal, named string) string {
	switch {
	case named != "" || who.IsAdmin():
		return named
	case len(who.Projects) == 1 && !strings.ContainsAny(who.Projects[0], "*?["):
		return who.Projects[0]
	}
	return app.DefaultProject
}

func (s *server) listAlerts(c *gin.Context) ([]app.Alert, error) {
	all := s.cfg.Alerts.Alerts(askedProject(c))
	return slices.DeleteFunc(all, func(a app.Alert) bool { return callerOf(c).HasAllProjects() && a.PartOf != "" }), nil
}

func (s *server) listReceivers(*gin.Context) ([]app.AlertReceiver, error) {
	return s.cfg.Alerts.Receivers(), nil
}

func (s *server) addReceiver(c *gin.Context, r app.AlertReceiver) (app.AlertReceiver, error) {
	who := callerOf(c)
	r.Owner = who.Owner()
	r.User = ""
	if !who.IsAdmin() {
		r.User = who.Name
	}
	if r.Heartbeat == 0 {
		r.Project = ownProject(who, r.Project)
	}
	if r.Name != "" && !strings.Contains(r.Name, ".") {
		r.Name = app.JoinName(r.Name, r.Project)
	}
	if err := checkAlertsOf(who, r.Project); err != nil {
		return app.AlertReceiver{}, err
	}
	if err := r.Validate(); err != nil {
		return app.AlertReceiver{}, err
	}
	return s.cfg.Alerts.AddReceiver(r)
}

// checkReceiver returns an error unless the caller may use the receiver of the request.
func (s *server) checkReceiver(c *gin.Context) error {
	name := c.Param("name")
	all := visible(c, api.ListAlertReceivers, s.cfg.Alerts.Receivers())
	if i := slices.IndexFunc(all, func(r app.AlertReceiver) bool { return r.Name == name }); i >= 0 {
		return checkAlertsOf(callerOf(c), all[i].Project)
	}
	if callerOf(c).IsAdmin() { // it may be damaged
		return nil
	}
	return fmt.Errorf("receiver %.200q %w", name, app.ErrNotFound)
}

func (s *server) removeReceiver(c *gin.Context) error {
	if err := s.checkReceiver(c); err != nil {
		return err
	}
	return s.cfg.Alerts.RemoveReceiver(c.Param("name"))
}

func (s *server) testReceiver(c *gin.Context) error {
	if err := s.checkReceiver(c); err != nil {
		return err
	}
	return s.cfg.Alerts.TestReceiver(c.Request.Context(), c.Param("name"))
}

func (s *server) listSilences(*gin.Context) ([]app.Silence, error) {
	return s.cfg.Alerts.Silences(), nil
}

func (s *server) addSilence(c *gin.Context, v app.Silence) (app.Silence, error) {
	who := callerOf(c)
	v.User = who.Name
	v.Project = ownProject(who, v.Project)
	if err := checkAlertsOf(who, v.Project); err != nil {
		return app.Silence{}, err
	}
	if err := v.Validate(time.Now()); err != nil {
		return app.Silence{}, err
	}
	return s.cfg.Alerts.AddSilence(v)
}

func (s *server) removeSilence(c *gin.Context) error {
	id := c.Param("id")
	all := visible(c, api.ListSilences, s.cfg.Alerts.Silences())
	i := slices.IndexFunc(all, func(v app.Silence) bool { return v.ID == id })
	if i < 0 {
		return fmt.Errorf("silence %.200q %w", id, app.ErrNotFound)
	}
	if err := checkAlertsOf(callerOf(c), all[i].Project); err != nil {
		return err
	}
	return s.cfg.Alerts.RemoveSilence(id)
}
