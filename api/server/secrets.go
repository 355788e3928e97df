package server

import (
	"context"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Secrets manages secrets, including the secrets that store services; see app.ServiceSecret. All methods can be called
// concurrently.
type Secrets interface {
	Secrets(project string) []app.Secret // "": of all projects; sorted by name

	// SetSecret creates or changes a secret, and replaces the containers that use the secret. With dryRun, the change
	// is returned but not made. name is already validated.
	SetSecret(ctx context.Context, name string, content []byte, dryRun bool) (api.SecretChange, error)

	// RemoveSecret returns ErrNotFound if there is no such secret, and ErrConflict if the secret is in use.
	RemoveSecret(ctx context.Context, name string) error

	// SecretContent returns ErrNotFound unless the cell runs something that uses this version.
	SecretContent(cell, name, version string) ([]byte, error)

	// ServiceContent returns the newest content of the secret of a service, or ErrNotFound.
	ServiceContent(service string) ([]byte, error)
}

func (s *server) listSecrets(c *gin.Context) ([]app.Secret, error) {
	return slices.DeleteFunc(s.cfg.Secrets.Secrets(askedProject(c)), func(x app.Secret) bool {
		_, isService := app.SecretService(x.Name)
		return isService
	}), nil
}

func (s *server) setSecret(c *gin.Context, r api.SecretContent) (api.SecretChange, error) {
	name := c.Param("name")
	err := app.ValidateSecretName(name)
	switch {
	case err != nil:
	case r.Content == nil:
		err = app.Invalid(`missing field "content": send it in base64`)
	case len(r.Content) > app.MaxSecretBytes:
		err = app.Invalid("secret %s is too large: %d bytes (maximum %d)", name, len(r.Content), app.MaxSecretBytes)
	default:
		err = s.checkSecretUsers(c, name, r.Content)
	}
	if err != nil {
		return api.SecretChange{}, err
	}
	return s.cfg.Secrets.SetSecret(c.Request.Context(), name, r.Content, isDryRun(c))
}

func (s *server) removeSecret(c *gin.Context) error {
	return s.cfg.Secrets.RemoveSecret(c.Request.Context(), c.Param("name"))
}

func (s *server) sendSecret(c *gin.Context) (api.SecretContent, error) {
	content, err := s.cfg.Secrets.SecretContent(c.Param("id"), c.Param("secret"), c.Query("version"))
	return api.SecretContent{Content: content}, err
}
