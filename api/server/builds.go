package server

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/changes"
)

// sourcePath is the only path whose request body is streamed.
const sourcePath = "/api/v1/builds/:name/source"

// Builds builds images from source. A build runs as a task.
type Builds interface {
	// CreateBuild creates the task, which then waits for its source.
	CreateBuild(ctx context.Context, r app.BuildRequest) (app.Task, error)

	// UploadSource sends the source, a gzipped tar stream, to the build as
	// soon as it is placed on a cell. It returns when the build has received
	// everything, or ErrConflict if the build has ended.
	UploadSource(ctx context.Context, task string, source io.Reader) error

	// MaxSourceBytes is the maximum size of the gzipped source.
	MaxSourceBytes() int64
}

// DeploySource, followed by its ID, is the app.Build.Source of a deploy's builds. No directory's name begins with it.
const DeploySource = "deploy/"

func (s *server) createBuild(c *gin.Context) {
	var r app.BuildRequest
	err := readStrict(c, &r)
	if err == nil {
		err = r.Validate()
	}
	if err == nil {
		err = errors.Join(validateImage(r.Image), validateImage(r.Builder))
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	who := callerOf(c)
	if err := checkBuild(who, r); err != nil {
		s.respondError(c, err)
		return
	}
	r.Projects, r.CommonImages = who.Projects, who.DeployRights().CommonImages
	if who.Deploy != nil {
		r.Source = DeploySource + who.Deploy.ID
	}
	t, err := s.cfg.Builds.CreateBuild(c.Request.Context(), r)
	s.respond(c, http.StatusCreated, app.HideSecrets(t), err)
}

func (s *server) listBuilds(c *gin.Context) {
	respondOrWatch(s, c, []changes.Key{{Kind: changes.Task}}, func() ([]app.Task, error) {
		all := []app.Task{}
		for _, t := range visible(c, s.cfg.Tasks.Tasks(), taskName) {
			if t.Build != nil {
				all = append(all, t)
			}
		}
		return app.HideSecrets(nonNil(all)), nil
	})
}

func (s *server) uploadSource(c *gin.Context) {
	most := s.cfg.Builds.MaxSourceBytes()
	t, err := s.cfg.Tasks.Task(c.Param("name"))
	if err == nil {
		err = callerOf(c).CheckSession(t)
	}
	if err == nil {
		err = s.cfg.Builds.UploadSource(c.Request.Context(), t.Name, http.MaxBytesReader(c.Writer, c.Request.Body, most))
	}
	var big *http.MaxBytesError
	if errors.As(err, &big) {
		err = api.Errorf(api.ErrTooLarge,
			"the compressed source is larger than %d MiB: exclude files in .dockerignore, or start the brain with a larger --max-build-source-mb",
			most>>20)
	}
	s.respondNoContent(c, err)
}
