package server

import (
	"context"
	"errors"

	"github.com/gin-gonic/gin"

	"lattice/app"
	"lattice/app/appform"
	"lattice/app/redact"
)

func (s *server) showNewAppForm(*gin.Context) ([]appform.FormField, error) {
	return appform.Fields(appform.NewApp()), nil
}

func (s *server) showAppForm(c *gin.Context) ([]appform.FormField, error) {
	status, err := s.cfg.Apps.Status(c.Param("name"))
	return appform.Fields(redact.HideSecrets(status.App)), err
}

func (s *server) draftNewApp(c *gin.Context, form appform.NewAppForm) (appform.AppDraft, error) {
	return inTurn(c, &s.limits.dryRuns, func(context.Context) (appform.AppDraft, error) {
		return appform.Create(form, validateDraft), nil
	})
}

func (s *server) draftAppUpdate(c *gin.Context, form appform.UpdateForm) (appform.AppDraft, error) {
	return inTurn(c, &s.limits.dryRuns, func(context.Context) (appform.AppDraft, error) {
		status, err := s.cfg.Apps.Status(c.Param("name"))
		if err != nil {
			return appform.AppDraft{}, err
		}

		project := s.cfg.Projects.Project(app.ProjectOf(status.App.Name))
		draft := appform.Update(status, project, s.cfg.Info.Domain, form, validateDraft)
		draft.Warnings = append(draft.Warnings, status.App.HidingWarnings(form.NewVariables, s.servicesOf(status.App))...)
		return draft, nil
	})
}

func validateDraft(a app.App) error {
	return errors.Join(a.Validate(), validateImage(a.Image), a.CheckDatabase())
}
