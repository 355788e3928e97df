package scheduler

import (
	"context"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/cron"
)

// NewBackupPlan returns a user's plan as it's stored. Errors are app.ErrInvalid.
func NewBackupPlan(p app.VolumeBackupPlan, now time.Time) (app.VolumeBackupPlan, error) {
	c, err := cron.Parse(p.Cron, "")
	if err != nil {
		return p, err
	}
	if p.NextAt = c.Next(now); p.NextAt.IsZero() || min(p.Keep, p.KeepDaily, p.KeepWeekly, p.KeepMonthly) < 0 {
		return p, app.Invalid("schedule %q never runs, or the number of backups to keep is negative", p.Cron)
	}
	return p.WithResult(nil, now), p.Validate()
}

// AfterPlannedBackup returns a plan whose backup has ended with a result. Until then it stays due, so that the next leader makes a
// backup that was interrupted.
func AfterPlannedBackup(p app.VolumeBackupPlan, failure error, now time.Time) app.VolumeBackupPlan {
	from := now
	if p.NextAt.After(now) && p.NextAt.Sub(now) <= dueTogether { // it was made a little early
		from = p.NextAt
	}
	next, err := NewBackupPlan(p, from)
	if p.NextAt = next.NextAt; err != nil { // valid when it was planned, but not for this version of Lattice
		p.NextAt = now.Add(24 * time.Hour).UTC()
	}
	return p.WithResult(failure, now)
}

// PlanVolumeBackups sets when a volume is backed up; an empty Cron ends that. See app.ReplaceBackupPlan for who may.
func (s *Scheduler) PlanVolumeBackups(ctx context.Context, id string, p app.VolumeBackupPlan) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	v, err := s.FindVolume(id, app.VolumeKey{})
	if err != nil {
		return err
	}
	if p.Cron != "" {
		if p, err = NewBackupPlan(p, time.Now()); err != nil {
			return err
		}
	}

	var old app.VolumeBackupPlan
	if v.Backups != nil {
		old = *v.Backups
	}
	if p, err = app.ReplaceBackupPlan(app.PrincipalFromContext(ctx), old, p); err != nil {
		return err
	}

	v.Backups = nil
	if p.Cron != "" {
		v.Backups = &p
	}
	return s.commit(app.StoreChange{PutVolumes: []app.StoredVolume{v}})
}

// ChangeBackupPlans calls change for the plans of volumes, and saves those that differ then. It skips volumes that are gone or have none.
func (s *Scheduler) ChangeBackupPlans(keys []app.VolumeKey, change func(app.VolumeKey, app.VolumeBackupPlan) app.VolumeBackupPlan) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	var c app.StoreChange
	s.mu.Lock()
	for _, v := range s.volumes {
		if v.Removing || v.Backups == nil || !slices.Contains(keys, v.VolumeKey) {
			continue
		}
		if p := change(v.VolumeKey, *v.Backups); p != *v.Backups {
			v.Backups = &p
			c.PutVolumes = append(c.PutVolumes, v)
		}
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

// HasBackupPlans reports whether any volume has a plan of its own.
func (s *Scheduler) HasBackupPlans() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes {
		if v.Backups != nil && !v.Removing {
			return true
		}
	}
	return false
}

// dueTogether is how much earlier than planned a volume is backed up, if that lets it share a moment with another one.
const dueTogether = 3 * time.Second

// DueVolumeBackups returns the volumes whose own plan is due, in sets to back up at one moment. The volumes in a set have the same
// project, schedule and options.
func (s *Scheduler) DueVolumeBackups(now time.Time) (sets [][]app.StoredVolume) {
	type kind struct {
		project, cron string
		options       app.BackupOptions
	}
	soon := map[kind][]app.StoredVolume{}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes {
		if p := v.Backups; !v.Removing && p != nil && cron.IsDue(p.NextAt, now.Add(dueTogether)) {
			k := kind{app.ProjectOf(v.Owner()), p.Cron, p.BackupOptions}
			soon[k] = append(soon[k], v)
		}
	}
	for _, set := range soon {
		if slices.ContainsFunc(set, func(v app.StoredVolume) bool { return cron.IsDue(v.Backups.NextAt, now) }) {
			sets = append(sets, set)
		}
	}
	return sets
}

// SetLastBackups sets when each app.VolumeBackup.Source was last backed up.
func (s *Scheduler) SetLastBackups(at map[string]time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastBackups = at
}

// RestoresAsImage reports whether a volume should have snapshots, and can on its cell.
func (s *Scheduler) RestoresAsImage(v app.StoredVolume) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.volumePolicy(v).Snapshots && s.reports[v.Cell].Snapshots
}

// A RestoredVolume is a new volume that its cell has.
type RestoredVolume struct {
	app.StoredVolume
	Replaces string // ID of the volume with that key; empty: there was none
	Backup   string // where it's from
	OnlyLost bool   // the one that it replaces must be lost

	DeleteReplaced bool // the user has asked to delete the one that it replaces
}

// AddRestoredVolumes stores volumes in place of those that they replace, all or none. A replaced volume is set aside, or deleted on
// request. A lost one is forgotten: nobody has seen what it holds by now, so if it turns up again, it's a spare. So is what cells that
// don't answer have of a deleted one: one may have had the volume until a failover. The error is app.ErrConflict if a key belongs to
// another volume now.
func (s *Scheduler) AddRestoredVolumes(ctx context.Context, all []RestoredVolume) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	c, err := s.restoreChange(all)
	if err == nil {
		err = s.commit(c)
	}
	if err != nil {
		return err
	}
	for _, v := range all {
		e := volumeEvent(app.EventVolumeMoved, v.VolumeKey, v.Cell,
			"volume %s was restored on cell %s from the backup %s", v.VolumeKey, v.Cell, v.Backup)
		e.Actor = app.ActorFromContext(ctx)
		s.cfg.EmitEvent(e)
	}
	s.planRequested.Notify()
	return nil
}

func (s *Scheduler) restoreChange(all []RestoredVolume) (c app.StoreChange, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, r := range all {
		for _, o := range s.volumes {
			if o.VolumeKey == r.VolumeKey && o.ID != r.ID && o.ID != r.Replaces && !o.Removing {
				return c, app.Conflict("a new volume %s was created in the meantime: try again", r.VolumeKey)
			}
		}
		v, old := r.StoredVolume, s.volumes[r.Replaces]
		v.Backups = old.Backups // the plan may have changed during the restore
		switch lost := s.cellUnavailable(old.Cell) || s.volumeState(old, false) == app.VolumeLost; {
		case r.Replaces == "":
		case old.Removing || old.VolumeKey != v.VolumeKey:
			return c, app.Conflict("volume %s was changed or deleted in the meantime: try again if it's still there", v.VolumeKey)
		case lost:
			c.DeleteVolumes = append(c.DeleteVolumes, old.ID)
		case r.OnlyLost:
			return c, app.Conflict("volume %s is back on cell %s, so it stays as it is", v.VolumeKey, old.Cell)
		case !r.DeleteReplaced:
			c.PutVolumes = append(c.PutVolumes, old.SetAside(now))
		default:
			if err := s.checkNothingStranded(old); err != nil {
				return c, err
			}
			old.Removing = true
			for _, cells := range []*[]string{&old.Copies, &old.Handover.FormerCopies} {
				*cells = slices.DeleteFunc(slices.Clone(*cells), s.cellUnavailable)
			}
			c.PutVolumes = append(c.PutVolumes, old)
		}
		c.PutVolumes = append(c.PutVolumes, asNewVolume(v))
	}
	return c, nil
}
