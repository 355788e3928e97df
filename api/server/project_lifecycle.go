package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// ProjectLifecycle acts on everything in a project, with the rights of the principal of ctx. The methods block until they are done,
// and return what the project has then.
type ProjectLifecycle interface {
	ProjectContents(ctx context.Context, project string) (api.ProjectContents, error)
	StopProject(ctx context.Context, project string) (api.ProjectContents, error)
	StartProject(ctx context.Context, project string) (api.ProjectContents, error)

	// RemoveProject only deletes the volumes with the given IDs.
	RemoveProject(ctx context.Context, project string, volumes []string) (api.ProjectContents, error)
}

func (s *server) showProjectContents(c *gin.Context) (api.ProjectContents, error) {
	return s.cfg.Deploys.ProjectContents(c.Request.Context(), c.Param("name"))
}

func (s *server) stopProject(c *gin.Context, _ api.None) (w work[api.ProjectContents], err error) {
	w.Spec = onProject(app.OperationStop, c.Param("name"))
	w.run = func(ctx context.Context, _ func(api.ProjectContents)) (api.ProjectContents, error) {
		return s.cfg.Deploys.StopProject(ctx, c.Param("name"))
	}
	return w, nil
}

func (s *server) startProject(c *gin.Context, _ api.None) (w work[api.ProjectContents], err error) {
	w.Spec = onProject(app.OperationStart, c.Param("name"))
	w.run = func(ctx context.Context, _ func(api.ProjectContents)) (api.ProjectContents, error) {
		return s.cfg.Deploys.StartProject(ctx, c.Param("name"))
	}
	return w, nil
}

func (s *server) removeProject(c *gin.Context, r api.ProjectRemoval) (w work[api.ProjectContents], err error) {
	w.volumes = r.Volumes
	w.Spec = onProject(app.OperationRemoval, c.Param("name"))
	w.run = func(ctx context.Context, _ func(api.ProjectContents)) (api.ProjectContents, error) {
		return s.cfg.Deploys.RemoveProject(ctx, c.Param("name"), r.Volumes)
	}
	return w, nil
}
