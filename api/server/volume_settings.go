package server

import (
	"fmt"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

func (s *server) showVolumeSettings(c *gin.Context) {
	s.writeJSON(c, http.StatusOK, s.cfg.Volumes.ClusterVolumeSettings())
}

func (s *server) changeVolumeSettings(c *gin.Context) {
	var r app.VolumeSettingsChange
	err := readStrict(c, &r)
	if err == nil {
		err = s.checkVolumeSettings(callerOf(c), r)
	}
	if err == nil {
		err = s.cfg.Volumes.ChangeVolumeSettings(c.Request.Context(), r)
	}
	s.respondNoContent(c, err)
}

// checkVolumeSettings returns an error unless who may make a change. Editors decide for their projects, within the quotas.
func (s *server) checkVolumeSettings(who app.Principal, r app.VolumeSettingsChange) error {
	if r.Cluster && !who.IsAdmin() {
		return app.Forbidden("only an admin can change the volume settings of the cluster: change a project's or a volume's instead")
	}
	if r.Project != "" && !who.HasProject(r.Project) {
		return who.NotFound(r.Project)
	}
	seen := map[string]bool{}
	for _, v := range s.cfg.Volumes.Volumes() {
		seen[v.ID] = seen[v.ID] || who.Sees(v.Owner())
	}
	for _, id := range r.Volumes {
		if !seen[id] {
			return fmt.Errorf("volume %.100q %w", id, app.ErrNotFound)
		}
	}
	return nil
}
