package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Volumes manages named volumes. All methods can be called concurrently.
type Volumes interface {
	// List is sorted by app, name and index.
	List() []app.VolumeStatus

	// RemoveVolume schedules the deletion of a volume, or returns ErrConflict while an instance uses the volume.
	RemoveVolume(ctx context.Context, id string) error

	ClusterVolumeSettings() app.VolumeSettings

	// ChangeVolumeSettings returns ErrConflict if snapshots would be deleted, unless r.DeleteSnapshots is set.
	ChangeVolumeSettings(ctx context.Context, r app.VolumeSettingsChange) error
}

func (s *server) listVolumes(*gin.Context) ([]app.VolumeStatus, error) {
	return s.cfg.Volumes.List(), nil
}

func (s *server) removeVolume(c *gin.Context) error {
	return s.cfg.Volumes.RemoveVolume(c.Request.Context(), c.Param("id"))
}

func (s *server) forgetHostPath(c *gin.Context, r api.ForgetPathRequest) error {
	project := c.Param("name")
	if !callerOf(c).IsAdmin() {
		if err := s.cfg.Projects.Project(project).Check(app.PermissionFolders, "directories of cells"); err != nil {
			return err
		}
	}
	return s.cfg.Projects.ForgetHostPath(c.Request.Context(), project, r.Path, r.Cell)
}

func (s *server) showVolumeSettings(*gin.Context) (app.VolumeSettings, error) {
	return s.cfg.Volumes.ClusterVolumeSettings(), nil
}

func (s *server) changeVolumeSettings(c *gin.Context, r app.VolumeSettingsChange) error {
	return s.cfg.Volumes.ChangeVolumeSettings(c.Request.Context(), r)
}
