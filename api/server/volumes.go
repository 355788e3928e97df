package server

import (
	"context"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Volumes manages named volumes. All methods can be called concurrently.
type Volumes interface {
	// List is sorted by app, name and index.
	List() []app.VolumeStatus
	ListOf(project string) []app.VolumeStatus // "": of all projects

	// WithDeleted is List, and also has the deleted volumes whose data is kept.
	WithDeleted() []app.VolumeStatus

	// RemoveVolume schedules the deletion of a volume's data, or returns ErrConflict while an instance uses the volume.
	RemoveVolume(ctx context.Context, id string) error

	// SoftDelete is RemoveVolume, but keeps the data for a while.
	SoftDelete(ctx context.Context, id string) error

	ClusterVolumeSettings() app.VolumeSettings

	// ChangeVolumeSettings returns ErrConflict if snapshots would be deleted, unless r.DeleteSnapshots is set.
	ChangeVolumeSettings(ctx context.Context, r app.VolumeSettingsChange) error
}

func (s *server) listVolumes(c *gin.Context) ([]app.VolumeStatus, error) {
	if boolQuery(c, "deleted") {
		return s.volumesFor(callerOf(c)), nil
	}
	return s.cfg.Volumes.ListOf(askedProject(c)), nil
}

// volumesFor returns the volumes of all projects, with the deleted ones that who may bring back.
func (s *server) volumesFor(who app.Principal) []app.VolumeStatus {
	return slices.DeleteFunc(s.cfg.Volumes.WithDeleted(), func(v app.VolumeStatus) bool { return v.IsHiddenFrom(who) })
}

func (s *server) removeVolume(c *gin.Context) error {
	id := c.Param("id")
	if err := checkHiddenMounts(callerOf(c), s.cfg.Volumes.List(), id); err != nil {
		return err
	}
	if boolQuery(c, "purge") {
		return s.cfg.Volumes.RemoveVolume(c.Request.Context(), id)
	}
	return s.cfg.Volumes.SoftDelete(c.Request.Context(), id)
}

// checkHiddenMounts refuses to delete a volume that is mounted by an app which who can't see. To that user, the volume looks unused.
func checkHiddenMounts(who app.Principal, volumes []app.VolumeStatus, id string) error {
	isHidden := func(name string) bool { return !who.Sees(name) }
	for _, v := range volumes {
		isCurrent := !v.Removing && v.State != app.VolumeSpare
		if v.ID == id && isCurrent && slices.ContainsFunc(v.Apps, isHidden) {
			return app.Forbidden("volume %s is kept, because an app of another project mounts it: ask an admin", v.VolumeKey)
		}
	}
	return nil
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
