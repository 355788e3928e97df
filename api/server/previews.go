package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Previews manages the forks of branches. All methods can be called concurrently.
type Previews interface {
	List(project string) []app.Preview // sorted by branch

	// Provide returns the preview of a branch, whose fork may still be being created.
	Provide(ctx context.Context, project string, r app.PreviewRequest) (app.Preview, error)
}

// Drills tries backups in forks. All methods can be called concurrently.
type Drills interface {
	List(who app.Principal) []app.Drill // of who's projects, sorted
	Plan(ctx context.Context, project string, s app.DrillSettings) error

	// RunNow returns an error unless the drill has passed. That error may quote the data. If ctx ends, the drill has no result.
	RunNow(ctx context.Context, project string, progress func(string)) (app.Drill, error)
}

func (s *server) listPreviews(c *gin.Context) ([]app.Preview, error) {
	if s.cfg.Previews == nil {
		return nil, nil
	}
	return s.cfg.Previews.List(c.Param("name")), nil
}

func (s *server) providePreview(c *gin.Context, r app.PreviewRequest) (app.Preview, error) {
	return s.cfg.Previews.Provide(c.Request.Context(), c.Param("name"), r)
}

func (s *server) planDrill(c *gin.Context, settings app.DrillSettings) error {
	return s.cfg.Drills.Plan(c.Request.Context(), c.Param("name"), settings)
}

func (s *server) runDrill(c *gin.Context, _ api.None) (w work[app.DrillProgress], err error) {
	w.Spec = onProject(app.OperationDrill, c.Param("name"))
	w.run = copyJob(s, func(ctx context.Context, progress func(app.DrillProgress)) (app.DrillProgress, error) {
		d, err := s.cfg.Drills.RunNow(ctx, c.Param("name"), func(step string) { progress(app.DrillProgress{Step: step}) })
		return app.DrillProgress{Passed: &d}, err
	})
	return w, nil
}
