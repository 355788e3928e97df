package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Backups makes and restores backups. That takes as long as the data need, and calls progress now and then, but not concurrently.
// What fails or is interrupted changes nothing.
type Backups interface {
	// BackUp calls progress with each backup that is complete.
	BackUp(ctx context.Context, r api.BackupRequest, progress func(app.VolumeProgress)) error
	// Archive makes an archive if BackUp can't work, and otherwise returns the zero value.
	Archive(ctx context.Context, id string) (app.VolumeBackup, error)
	// Restore and UndoRestore return the cell of the first volume, and the names under which the replaced ones are kept.
	Restore(
		ctx context.Context, all []app.VolumeBackup, r api.VolumeRestoreRequest, progress func(app.VolumeProgress),
	) (app.VolumeProgress, error)
	UndoRestore(ctx context.Context, ids []string) (app.VolumeProgress, error)
	Check(ctx context.Context, scope app.BackupScope) error

	List(ctx context.Context) ([]app.VolumeBackup, error)
	Remove(ctx context.Context, b app.VolumeBackup) error

	Status() app.BackupStatus
	SetPassphrase(ctx context.Context, passphrase string) error
	Plan(scope app.BackupScope, p app.VolumeBackupPlan) error
	PlanVolume(id string, p app.VolumeBackupPlan) error
}

func (s *server) backUpVolume(c *gin.Context) {
	var r api.VolumeBackupRequest
	err := cmp.Or(s.checkVolume(c), readStrict(c, &r))
	if err = cmp.Or(err, r.Validate()); err != nil {
		s.respondError(c, err)
		return
	}
	s.copyVolume(c, func(ctx context.Context, progress func(app.VolumeProgress)) (last app.VolumeProgress, err error) {
		if r.OrArchive {
			if b, err := s.cfg.Backups.Archive(ctx, c.Param("id")); err != nil || b.Name != "" {
				return app.VolumeProgress{Backup: &b}, err
			}
		}
		req := api.BackupRequest{Volumes: []string{c.Param("id")}, BackupOptions: r.BackupOptions}
		err = s.cfg.Backups.BackUp(ctx, req, func(p app.VolumeProgress) {
			if p.Backup != nil {
				last = p
			} else {
				progress(p)
			}
		})
		return last, err
	})
}

func (s *server) backUp(c *gin.Context) {
	var r api.BackupRequest
	err := readStrict(c, &r)
	if err = cmp.Or(err, r.BackupOptions.Validate(), s.checkBackupRequest(callerOf(c), r)); err != nil {
		s.respondError(c, err)
		return
	}
	s.copyVolume(c, func(ctx context.Context, progress func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return app.VolumeProgress{Complete: true}, s.cfg.Backups.BackUp(ctx, r, progress)
	})
}

func (s *server) checkBackupRequest(who app.Principal, r api.BackupRequest) error {
	switch named := len(r.Volumes)+len(r.Apps) > 0; {
	case !named:
		return checkBackupScope(who, r.BackupScope)
	case r.BackupScope != app.BackupScope{}:
		return app.Invalid("name either volumes, a project or the cluster")
	}
	seen := map[string]bool{}
	for _, v := range s.cfg.Volumes.Volumes() {
		seen[v.ID] = who.Sees(v.Owner())
	}
	for _, id := range r.Volumes {
		if !seen[id] {
			return fmt.Errorf("volume %.200q %w", id, app.ErrNotFound)
		}
	}
	for _, name := range r.Apps {
		if !who.Sees(name) {
			return who.NotFound(name)
		}
	}
	return nil
}

// checkBackupScope returns an error unless the caller may back up a scope. The cluster's state has all secrets.
func checkBackupScope(who app.Principal, scope app.BackupScope) error {
	switch err := scope.Validate(); {
	case err != nil:
		return err
	case scope.Cluster && !who.IsAdmin():
		return app.Forbidden("only an admin manages the backups of the whole cluster: name a project with --project")
	case !scope.Cluster && !who.HasProject(scope.Project):
		return api.Errorf(app.ErrNotFound, "project not found: %s only has access to %s", who.Name, who.ProjectsText())
	}
	return nil
}

func (s *server) restoreVolume(c *gin.Context) {
	var r api.VolumeRestoreRequest
	err := readStrict(c, &r)
	all, notFound := s.findBackups(c, append([]string{c.Param("name")}, r.With...))
	if err = cmp.Or(notFound, err); err == nil && r.Volume != "" {
		var key app.VolumeKey
		if key, err = app.ParseVolumeKey(r.Volume); err == nil && !callerOf(c).Sees(key.Owner()) {
			err = callerOf(c).NotFound(r.Volume)
		}
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	s.copyVolume(c, func(ctx context.Context, progress func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return s.cfg.Backups.Restore(ctx, all, r, progress)
	})
}

func (s *server) undoRestore(c *gin.Context) {
	var r api.VolumeUndoRequest
	err := readStrict(c, &r)
	ids := append([]string{c.Param("id")}, r.With...)
	if err = cmp.Or(s.checkBackupRequest(callerOf(c), api.BackupRequest{Volumes: ids}), err); err != nil {
		s.respondError(c, err)
		return
	}

	s.copyVolume(c, func(ctx context.Context, _ func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return s.cfg.Backups.UndoRestore(ctx, ids)
	})
}

// findBackups returns the backups with names, if the caller may restore and delete them.
func (s *server) findBackups(c *gin.Context, names []string) (found []app.VolumeBackup, err error) {
	all, err := s.cfg.Backups.List(c.Request.Context())
	if err != nil {
		return nil, err
	}
	all = visible(c, all, app.VolumeBackup.Owner)
	for _, name := range names {
		i := slices.IndexFunc(all, func(b app.VolumeBackup) bool { return b.Name == name })
		switch {
		case i < 0:
			err = fmt.Errorf("backup %.200q %w", name, app.ErrNotFound)
		case callerOf(c).IsAdmin():
		case all[i].State:
			err = app.Forbidden("only an admin manages the backups of the cluster's state")
		case all[i].Directory != "": // or its files could be read in a volume
			err = s.cfg.Projects.Project(all[i].Project).Check(app.PermissionFolders, "the backups of the directory "+all[i].Directory)
		}
		if err != nil {
			return nil, err
		}
		found = append(found, all[i])
	}
	return found, nil
}

func (s *server) listVolumeBackups(c *gin.Context) {
	all, err := s.cfg.Backups.List(c.Request.Context())
	s.respond(c, http.StatusOK, nonNil(visible(c, all, app.VolumeBackup.Owner)), err)
}

func (s *server) removeVolumeBackup(c *gin.Context) {
	found, err := s.findBackups(c, []string{c.Param("name")})
	if err == nil {
		err = s.cfg.Backups.Remove(c.Request.Context(), found[0])
	}
	s.respondNoContent(c, err)
}

func (s *server) planVolumeBackups(c *gin.Context) {
	var p app.VolumeBackupPlan
	err := cmp.Or(s.checkVolume(c), readStrict(c, &p))
	if err == nil {
		err = s.cfg.Backups.PlanVolume(c.Param("id"), p)
	}
	s.respondNoContent(c, err)
}

func (s *server) planBackups(c *gin.Context) {
	var r api.BackupPlanRequest
	err := readStrict(c, &r)
	if err = cmp.Or(err, checkBackupScope(callerOf(c), r.BackupScope)); err == nil {
		err = s.cfg.Backups.Plan(r.BackupScope, r.Plan)
	}
	s.respondNoContent(c, err)
}

func (s *server) checkBackups(c *gin.Context) {
	var scope app.BackupScope
	err := readStrict(c, &scope)
	if err = cmp.Or(err, checkBackupScope(callerOf(c), scope)); err != nil {
		s.respondError(c, err)
		return
	}
	s.copyVolume(c, func(ctx context.Context, _ func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return app.VolumeProgress{Complete: true}, s.cfg.Backups.Check(ctx, scope)
	})
}

func (s *server) showBackupStatus(c *gin.Context) {
	st := s.cfg.Backups.Status()
	owner := func(project string) string { return app.JoinName("", cmp.Or(project, "?")) }
	st.Plans = nonNil(visible(c, st.Plans, func(p app.BackupPlan) string { return owner(p.Project) }))
	st.Repositories = nonNil(visible(c, st.Repositories, func(r app.BackupRepository) string { return owner(r.Project) }))
	s.writeJSON(c, http.StatusOK, st)
}

func (s *server) setBackupPassphrase(c *gin.Context) {
	var r api.BackupPassphrase
	err := readStrict(c, &r)
	if err == nil {
		err = s.cfg.Backups.SetPassphrase(c.Request.Context(), r.Passphrase)
	}
	s.respondNoContent(c, err)
}
