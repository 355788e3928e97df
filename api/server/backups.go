package server

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/operations"
)

// Backups makes and keeps backups. These operations have no time limit, and call progress periodically, but never
// concurrently. A failed or interrupted operation changes nothing.
type Backups interface {
	// BackUp calls progress with each backup that is complete.
	BackUp(ctx context.Context, r api.BackupRequest, progress func(app.VolumeProgress)) error
	// Archive makes an archive if BackUp can't work, and otherwise returns the zero value.
	Archive(ctx context.Context, id string) (app.VolumeBackup, error)
	// Import fills a volume from a tar stream. Its result is like Restores.Restore's.
	Import(ctx context.Context, r api.VolumeImport, archive io.Reader) (app.VolumeProgress, error)
	Check(ctx context.Context, scope app.BackupScope) error

	// ListFor may leave out the backups of other projects, unless project is "".
	ListFor(ctx context.Context, project string) ([]app.VolumeBackup, error)
	Remove(ctx context.Context, b app.VolumeBackup) error

	Status() app.BackupStatus
	SetPassphrase(ctx context.Context, passphrase string) error
	ChangePassphrase(ctx context.Context, passphrase string, progress func(app.VolumeProgress)) error
	ChangeLocation(ctx context.Context, r api.BackupLocationRequest, progress func(app.VolumeProgress)) error
	OnBrain() string // api.Info.BackupsOn
	Plan(ctx context.Context, scope app.BackupScope, p app.VolumeBackupPlan) error
	PlanVolume(ctx context.Context, id string, p app.VolumeBackupPlan) error
}

// Restores puts other data in place, and checks that the apps work on it. Each ctx has an operation.
type Restores interface {
	// Restore and Undo return the cell of the first volume, and the names under which the replaced volumes are kept. check is
	// called for the databases that they have to create or change.
	Restore(
		ctx context.Context, all []app.VolumeBackup, r api.VolumeRestoreRequest, check AppCheck, progress func(app.VolumeProgress),
	) (app.VolumeProgress, error)
	Undo(ctx context.Context, ids []string, check AppCheck) (app.VolumeProgress, error)

	// Check returns an error unless the apps work on volumes that have just got other data.
	Check(ctx context.Context, volumes []app.VolumeKey) error
}

func (s *server) backUpVolume(c *gin.Context, r api.VolumeBackupRequest) (w work[app.VolumeProgress], err error) {
	if err := r.Validate(); err != nil {
		return w, err
	}

	w.volumes = []string{c.Param("id")}
	w.Spec = s.onVolumes(app.OperationBackup, w.volumes...)
	w.run = copyJob(s, func(ctx context.Context, progress func(app.VolumeProgress)) (last app.VolumeProgress, err error) {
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
	return w, nil
}

func (s *server) backUp(_ *gin.Context, r api.BackupRequest) (w work[app.VolumeProgress], err error) {
	if err := r.BackupOptions.Validate(); err != nil {
		return w, err
	}
	if err := validateBackupSources(r); err != nil {
		return w, err
	}
	w.volumes = r.Volumes
	w.Spec = s.describeBackup(r)
	w.run = copyJob(s, func(ctx context.Context, progress func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return app.VolumeProgress{Complete: true}, s.cfg.Backups.BackUp(ctx, r, progress)
	})
	return w, nil
}

// describeBackup returns the operation for a valid request.
func (s *server) describeBackup(r api.BackupRequest) operations.Spec {
	if len(r.Volumes)+len(r.Apps) == 0 {
		return onScope(app.OperationBackup, r.BackupScope)
	}

	spec := s.onVolumes(app.OperationBackup, r.Volumes...)
	for _, name := range r.Apps {
		spec.Projects = append(spec.Projects, app.ProjectOf(name))
	}
	return spec
}

// describeRestore returns the operation that restores backups for a valid request.
func describeRestore(backups []app.VolumeBackup, r api.VolumeRestoreRequest) operations.Spec {
	if key, err := app.ParseVolumeKey(r.Volume); err == nil {
		return onVolumeKeys(app.OperationRestore, key)
	}

	var keys []app.VolumeKey
	for _, b := range backups {
		if b.Directory == "" && !b.State { // the others are refused without a volume
			keys = append(keys, b.Volume)
		}
	}
	return onVolumeKeys(app.OperationRestore, keys...)
}

func validateBackupSources(r api.BackupRequest) error {
	switch {
	case len(r.Volumes)+len(r.Apps) == 0:
		return r.BackupScope.Validate()
	case r.BackupScope != app.BackupScope{}:
		return app.Invalid("name either volumes, a project or the cluster")
	}
	return nil
}

func (s *server) restoreVolume(c *gin.Context, r api.VolumeRestoreRequest) (w work[app.VolumeProgress], err error) {
	all, err := s.findBackups(c, append([]string{c.Param("name")}, r.With...))
	if err == nil && r.Volume != "" {
		_, err = app.ParseVolumeKey(r.Volume)
	}
	if err != nil {
		return w, err
	}

	w.Spec = describeRestore(all, r)
	w.run = copyJob(s, func(ctx context.Context, progress func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return s.cfg.Restores.Restore(ctx, all, r, s.appCheck(c), progress)
	})
	return w, nil
}

func (s *server) undoRestore(c *gin.Context, r api.VolumeUndoRequest) (w work[app.VolumeProgress], err error) {
	ids := append([]string{c.Param("id")}, r.With...)
	w.Spec = s.onVolumes(app.OperationRestore, ids...)

	// A fork may have to be created again first, which needs the claim of its project.
	w.ClaimsLate = slices.ContainsFunc(s.cfg.Volumes.WithDeleted(), func(v app.VolumeStatus) bool {
		return slices.Contains(ids, v.ID) && v.IsDeleted() && v.Deleted.ForkOf != ""
	})
	w.run = copyJob(s, func(ctx context.Context, _ func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return s.cfg.Restores.Undo(ctx, ids, s.appCheck(c))
	})
	return w, nil
}

// findBackups returns the backups with names, if the caller may restore and delete them.
func (s *server) findBackups(c *gin.Context, names []string) (found []app.VolumeBackup, err error) {
	all, err := s.cfg.Backups.ListFor(c.Request.Context(), "")
	if err != nil {
		return nil, err
	}

	all = visible(c, api.ListVolumeBackups, all)
	for _, name := range names {
		i := slices.IndexFunc(all, func(b app.VolumeBackup) bool { return b.Name == name })
		switch {
		case i < 0:
			err = fmt.Errorf("backup %.200q %w", name, app.ErrNotFound)
		case callerOf(c).IsAdmin():
		case all[i].State:
			err = app.Forbidden("only an admin manages the backups of the cluster's state")
		default:
			err = app.Mounts{Project: s.cfg.Projects.Project(all[i].Project)}.CheckBackup(callerOf(c), all[i])
		}
		if err != nil {
			return nil, err
		}
		found = append(found, all[i])
	}

	return found, nil
}

func (s *server) listVolumeBackups(c *gin.Context) ([]app.VolumeBackup, error) {
	return s.cfg.Backups.ListFor(c.Request.Context(), askedProject(c))
}

func (s *server) removeVolumeBackup(c *gin.Context) error {
	found, err := s.findBackups(c, []string{c.Param("name")})
	if err != nil {
		return err
	}
	return s.cfg.Backups.Remove(c.Request.Context(), found[0])
}

func (s *server) planVolumeBackups(c *gin.Context, p app.VolumeBackupPlan) error {
	return s.cfg.Backups.PlanVolume(c.Request.Context(), c.Param("id"), p)
}

func (s *server) planBackups(c *gin.Context, r api.BackupPlanRequest) error {
	if err := r.BackupScope.Validate(); err != nil {
		return err
	}
	return s.cfg.Backups.Plan(c.Request.Context(), r.BackupScope, r.Plan)
}

func (s *server) checkBackups(_ *gin.Context, scope app.BackupScope) (w work[app.VolumeProgress], err error) {
	if err := scope.Validate(); err != nil {
		return w, err
	}
	w.Spec = onScope(app.OperationMaintenance, scope)
	w.Subject = "the backups of " + scope.String()
	w.run = copyJob(s, func(ctx context.Context, _ func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return app.VolumeProgress{Complete: true}, s.cfg.Backups.Check(ctx, scope)
	})
	return w, nil
}

func (s *server) showBackupStatus(c *gin.Context) (app.BackupStatus, error) {
	st := s.cfg.Backups.Status()
	st.Plans = nonNil(st.Plans)
	st.Repositories = nonNil(st.Repositories)
	if s.cfg.Drills != nil {
		st.Drills = s.cfg.Drills.List(callerOf(c))
	}
	if !callerOf(c).IsAdmin() {
		st.Location = ""
	}
	return st, nil
}

func (s *server) setBackupPassphrase(c *gin.Context, r api.BackupPassphrase) error {
	return s.cfg.Backups.SetPassphrase(c.Request.Context(), r.Passphrase)
}

func (s *server) changeBackupPassphrase(_ *gin.Context, r api.BackupPassphrase) (w work[app.VolumeProgress], err error) {
	if err := app.CheckBackupPassphrase(r.Passphrase); err != nil {
		return w, err
	}
	w.Spec = operations.Spec{Kind: app.OperationMaintenance, Subject: "the backups' passphrase"}
	w.run = func(ctx context.Context, progress func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return app.VolumeProgress{Complete: true}, s.cfg.Backups.ChangePassphrase(ctx, r.Passphrase, progress)
	}
	return w, nil
}

func (s *server) changeBackupLocation(_ *gin.Context, r api.BackupLocationRequest) (w work[app.VolumeProgress], err error) {
	if err := r.Validate(); err != nil {
		return w, err
	}
	w.Spec = operations.Spec{Kind: app.OperationMaintenance, Subject: "the backups' location"}
	w.run = func(ctx context.Context, progress func(app.VolumeProgress)) (app.VolumeProgress, error) {
		return app.VolumeProgress{Complete: true}, s.cfg.Backups.ChangeLocation(ctx, r, progress)
	}
	return w, nil
}
