package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Volumes manages named volumes. All methods can be called concurrently.
type Volumes interface {
	// Volumes is sorted by app, name and index.
	Volumes() []app.VolumeStatus

	// RemoveVolume schedules the deletion of a volume. It returns
	// ErrConflict while an instance uses the volume.
	RemoveVolume(ctx context.Context, id string) error

	// ForgetHostPath deletes the record that a project has data in a path of a cell. It returns ErrNotFound if there is none.
	ForgetHostPath(ctx context.Context, project, path, cell string) error

	ClusterVolumeSettings() app.VolumeSettings

	// ChangeVolumeSettings returns ErrConflict if it would delete snapshots, unless r allows that.
	ChangeVolumeSettings(ctx context.Context, r app.VolumeSettingsChange) error
}

func (s *server) listVolumes(c *gin.Context) {
	all := slices.Clone(visible(c, s.cfg.Volumes.Volumes(), volumeOwner))
	for i := range all {
		all[i].Apps = visible(c, all[i].Apps, func(name string) string { return name })
	}
	s.writeJSON(c, http.StatusOK, nonNil(all))
}

func volumeOwner(v app.VolumeStatus) string { return v.Owner() }

// checkVolume returns app.ErrNotFound if the caller doesn't see the volume of the path.
func (s *server) checkVolume(c *gin.Context) error {
	id, who := c.Param("id"), callerOf(c)
	if !slices.ContainsFunc(s.cfg.Volumes.Volumes(), func(v app.VolumeStatus) bool { return v.ID == id && who.Sees(v.Owner()) }) {
		return fmt.Errorf("volume %q %w", id, app.ErrNotFound)
	}
	return nil
}

func (s *server) removeVolume(c *gin.Context) {
	err := s.checkVolume(c)
	if err == nil {
		err = s.cfg.Volumes.RemoveVolume(c.Request.Context(), c.Param("id"))
	}
	s.respondNoContent(c, err)
}

func (s *server) forgetHostPath(c *gin.Context) {
	var r api.ForgetPathRequest
	who, project := callerOf(c), c.Param("name")
	err := readStrict(c, &r)
	if err == nil && !who.HasProject(project) {
		err = who.NotFound(project)
	}
	if err == nil && !who.IsAdmin() {
		err = s.cfg.Projects.Project(project).Check(app.PermissionFolders, "directories of cells")
	}
	if err == nil {
		err = s.cfg.Volumes.ForgetHostPath(c.Request.Context(), project, r.Path, r.Cell)
	}
	s.respondNoContent(c, err)
}
