package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// VolumeFailovers makes the copies of volumes take over from a lost cell. The errors are app.ErrConflict if that can't be done now.
type VolumeFailovers interface {
	// PlanFailover returns the result that FailOver would have now. An empty cell selects the newest copy.
	PlanFailover(id, cell string) (app.VolumeFailover, error)

	// FailOver waits until the lost cell's leases have ended. If the call fails, or ctx ends, nothing has changed.
	FailOver(ctx context.Context, id string, r app.VolumeFailoverRequest) (app.VolumeFailover, error)
}

func (s *server) planVolumeFailover(c *gin.Context) (app.VolumeFailover, error) {
	return s.cfg.VolumeFailovers.PlanFailover(c.Param("id"), c.Query("to"))
}

func (s *server) failOverVolume(c *gin.Context, r app.VolumeFailoverRequest) (w work[app.VolumeFailover], err error) {
	w.Spec = s.onVolumes(app.OperationFailover, c.Param("id"))
	w.run = func(ctx context.Context, _ func(app.VolumeFailover)) (app.VolumeFailover, error) {
		return s.cfg.VolumeFailovers.FailOver(ctx, c.Param("id"), r)
	}
	return w, nil
}
