package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/redact"
)

// Builds builds images from source. A build runs as a task.
type Builds interface {
	// CreateBuild creates the build's task, which then waits for the source.
	CreateBuild(ctx context.Context, r app.BuildRequest) (app.Task, error)

	// UploadSource waits until the build is placed on a cell, and then sends the source, a gzipped tar stream. The call
	// returns when the build has received everything, or with ErrConflict if the build has ended.
	UploadSource(ctx context.Context, task string, source io.Reader) error

	// MaxSourceBytes is the maximum size of the gzipped source.
	MaxSourceBytes() int64
}

func (s *server) createBuild(c *gin.Context, r app.BuildRequest) (app.Task, error) {
	if err := r.Validate(); err != nil {
		return app.Task{}, err
	}
	who := callerOf(c)
	if err := errors.Join(validateImage(r.Image), validateImage(r.Builder)); err != nil {
		return app.Task{}, err
	}
	if err := checkBuild(who, r, s.cfg.Images.ImageOwners); err != nil {
		return app.Task{}, err
	}

	r.Projects = who.Projects
	r.CommonImages = who.DeployRights().CommonImages
	if who.Deploy != nil {
		r.Source = app.DeploySource + who.Deploy.ID
	}
	return withoutSecrets(s.cfg.Builds.CreateBuild(c.Request.Context(), r))
}

func (s *server) listBuilds(*gin.Context) ([]app.Task, error) {
	builds := slices.DeleteFunc(slices.Clone(s.cfg.Tasks.Tasks()), func(t app.Task) bool { return t.Build == nil })
	return redact.HideSecrets(builds), nil
}

func (s *server) uploadSource(c *gin.Context) error {
	most := s.cfg.Builds.MaxSourceBytes()
	t, err := s.cfg.Tasks.Task(c.Param("name"))
	if err != nil {
		return err
	}
	if err := callerOf(c).CheckSession(t); err != nil {
		return err
	}

	err = s.cfg.Builds.UploadSource(c.Request.Context(), t.Name, http.MaxBytesReader(c.Writer, c.Request.Body, most))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		err = api.Errorf(api.ErrTooLarge,
			"the compressed source is larger than %d MiB: exclude files in .dockerignore, or start the brain with a larger --max-build-source-mb",
			most>>20)
	}
	return err
}
