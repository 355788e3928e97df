package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// VolumeTransfers moves volumes. A move has no time limit, and calls progress periodically. A failed or canceled move
// changes nothing.
type VolumeTransfers interface {
	MoveVolume(ctx context.Context, id, cell string, progress func(app.VolumeProgress)) error
}

// copyJob returns a job that waits until its user has fewer than maxCopies running.
func copyJob[T any](s *server, run job[T]) job[T] {
	return func(ctx context.Context, progress func(T)) (result T, err error) {
		release, err := waitForSlot(ctx, &s.limits.copies, app.PrincipalFromContext(ctx))
		if err != nil {
			return result, err
		}
		defer release()
		return run(ctx, progress)
	}
}

func (s *server) moveVolume(c *gin.Context, r api.VolumeMoveRequest) (w work[app.VolumeProgress], err error) {
	w.Spec = s.onVolumes(app.OperationMove, c.Param("id"))
	w.run = copyJob(s, func(ctx context.Context, progress func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return app.VolumeProgress{Cell: r.Cell}, s.cfg.VolumeTransfers.MoveVolume(ctx, c.Param("id"), r.Cell, progress)
	})
	return w, nil
}
