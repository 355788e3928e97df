package forks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

const maxReservedNames = 200

// Remove implements server.Forks. reason ends the sentence "the fork was removed …" in the event.
func (m *Manager) Remove(ctx context.Context, name, reason string) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.requests.Unlock()

	p, err := m.project(name)
	if err != nil {
		return err
	}
	if err := app.PrincipalFromContext(ctx).CheckEdit(p.Fork.Parent); err != nil {
		return err
	}
	if p.Fork.State == app.ForkRemoving {
		return nil
	}
	return m.beginRemoval(ctx, p, reason)
}

// RemoveGenerated removes the previews, rehearsals and drills of a project that is being removed, and returns their names. It
// also turns previews off.
func (m *Manager) RemoveGenerated(ctx context.Context, parent string) (removed []string, err error) {
	if len(m.cfg.Scheduler.Project(parent).Forks.Previews.Branches) > 0 {
		_, err := m.cfg.Scheduler.ChangeProject(ctx, parent, func(p app.Project) app.Project {
			p.Forks.Previews = app.PreviewSettings{}
			return p
		})
		if err != nil {
			return nil, fmt.Errorf("turn its previews off: %w", err)
		}
	}

	for _, p := range m.cfg.Scheduler.Forks() {
		if f := p.Fork; f.Parent != parent || f.Purpose == app.ForkManual || f.State == app.ForkRemoving {
			continue
		}
		if err := m.Remove(ctx, p.Name, "together with "+parent); err != nil && !errors.Is(err, app.ErrNotFound) {
			return removed, fmt.Errorf("remove the fork %s: %w", p.Name, err)
		}
		removed = append(removed, p.Name)
	}
	return removed, nil
}

// beginRemoval marks a fork, and deletes it in the background. The caller holds m.requests.
func (m *Manager) beginRemoval(ctx context.Context, p app.Project, reason string) error {
	if rec, _ := m.records.Get(p.Name); rec.Complete && p.Fork.Purpose == app.ForkManual {
		if err := m.editRecord(p.Name, func(rec *record) { rec.Removal = &removal{Egress: p.Egress} }); err != nil {
			return err
		}
	}

	_, err := m.edit(p.Name, func(p *app.Project) {
		p.Fork.State = app.ForkRemoving
		p.Egress = &app.Egress{}
	})
	if err == nil {
		m.emit(ctx, app.EventForkRemoved, p, "was removed "+reason)
		m.beginDeletion(p.Name)
	}
	return err
}

// beginDeletion deletes a fork's project last. Until its containers are gone, they need its limit for outgoing connections.
func (m *Manager) beginDeletion(name string) {
	m.begin(app.System(), name, func(ctx context.Context, progress func(string)) error {
		progress("Removing the apps")
		if err := m.storeKeptFork(ctx, name); err != nil {
			return err
		}
		if err := m.empty(ctx, name); err != nil {
			return err
		}

		err := m.waitUntil(ctx, func() bool {
			volumes := slices.Concat(m.volumesIn(name), m.keptOutOfReach(name))
			if i := slices.IndexFunc(volumes, func(v app.VolumeStatus) bool { return v.CellUnavailable }); i >= 0 {
				v := volumes[i]
				progress(fmt.Sprintf("Waiting for the cell %s; if it's gone for good, run 'ltc volume remove %s --purge'", v.Cell, v.ID))
			}
			return len(volumes) == 0
		})
		if err != nil {
			return err
		}

		if err := m.records.Delete(name); err != nil {
			return err
		}
		_, err = m.cfg.Scheduler.ChangeProject(ctx, name, remains)
		return err
	})
}

// keptOutOfReach returns the deleted volumes of a fork whose cells don't respond, and so may still run its containers.
func (m *Manager) keptOutOfReach(name string) []app.VolumeStatus {
	f := m.cfg.Scheduler.Project(name).Fork
	return slices.DeleteFunc(m.cfg.Scheduler.Volumes().WithDeleted(), func(v app.VolumeStatus) bool {
		isOfFork := f != nil && v.IsDeleted() && app.ProjectOf(v.Owner()) == name && !v.Replaced.At.Before(f.CreatedAt)
		return !isOfFork || !v.CellUnavailable
	})
}

// remains returns what is left of a removed fork. Only a name that a user has chosen stays reserved.
func remains(p app.Project) app.Project {
	if p.Fork.Purpose != app.ForkManual {
		return app.Project{Name: p.Name}
	}
	f := app.Fork{Parent: p.Fork.Parent, Purpose: app.ForkManual, State: app.ForkRemoved, ExpiresAt: time.Now().UTC()}
	return app.Project{Name: p.Name, Egress: &app.Egress{}, Fork: &f}
}

// FreeName implements server.Forks.
func (m *Manager) FreeName(ctx context.Context, name string) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.requests.Unlock()

	f := m.cfg.Scheduler.Project(name).Fork
	switch who := app.PrincipalFromContext(ctx); {
	case !who.CanEdit() || !who.HasAllProjects():
		return app.Forbidden("%s only has access to %s, and can't free a name for others: ask an admin", who.Name, who.ProjectsText())
	case f == nil:
		return app.WithRemedies(fmt.Errorf("removed fork %.100q %w", name, app.ErrNotFound),
			app.NewRemedy("shows the names in use", "project", "list"))
	case !f.IsRemoved():
		return app.WithRemedies(app.Conflict("the fork %s still exists, and its name can only be freed once it's gone", name),
			app.NewRemedy("removes it", "fork", "remove", name))
	}
	return m.free(ctx, name)
}

func (m *Manager) free(ctx context.Context, name string) error {
	if err := m.dropImages(ctx, name); err != nil {
		return err
	}
	if err := m.clearReserved(ctx, name); err != nil {
		return err
	}
	_, err := m.cfg.Scheduler.ChangeProject(ctx, name, func(app.Project) app.Project { return app.Project{Name: name} })
	return err
}

// clearReserved deletes the secrets and images that users have meant for a removed fork. The caller holds m.requests.
func (m *Manager) clearReserved(ctx context.Context, name string) error {
	if !m.isReserved(name) {
		return nil
	}
	return m.empty(app.WithPrincipal(ctx, app.System()), name)
}

// isReserved reports whether a project is only what a removed fork has left. A restored brain may not know that the name was freed.
func (m *Manager) isReserved(name string) bool {
	sched := m.cfg.Scheduler
	return sched.Project(name).Fork.IsRemoved() && len(m.volumesIn(name)) == 0 && !sched.HasContainers(name)
}

// surplusNames returns the reserved names beyond the last maxReservedNames of each parent. It sorts removed.
func surplusNames(removed []app.Project) (names []string) {
	slices.SortStableFunc(removed, func(a, b app.Project) int { return b.Fork.ExpiresAt.Compare(a.Fork.ExpiresAt) })
	count := map[string]int{}
	for _, p := range removed {
		count[p.Fork.Parent]++
		if count[p.Fork.Parent] > maxReservedNames {
			names = append(names, p.Name)
		}
	}
	return names
}

// empty deletes everything in a fork's project. Nothing else can be there, because the name was unused when the fork got it.
func (m *Manager) empty(ctx context.Context, name string) error {
	if err := m.endDeploys(ctx, name); err != nil {
		return err
	}
	if err := m.removeContainers(ctx, name); err != nil {
		return err
	}

	var errs []error
	rec, _ := m.records.Get(name)
	for _, v := range m.volumesIn(name) {
		switch {
		case v.Removing:
		case rec.isScrubbed(v.ID):
			errs = append(errs, m.cfg.Scheduler.Volumes().SoftDelete(ctx, v.ID))
		default:
			errs = append(errs, m.cfg.Scheduler.Volumes().RemoveVolume(ctx, v.ID))
		}
	}
	for _, s := range m.secretsIn(name) {
		errs = append(errs, m.cfg.Secrets.RemoveSecret(ctx, s.Name))
	}

	errs = append(errs, m.cfg.Databases.Purge(name), m.cfg.Deploys.Purge(name))
	if !m.keepsImages(name) {
		errs = append(errs, m.cfg.Images.Purge(ctx, name))
	}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, app.ErrNotFound) })...)
}

// endDeploys ends the deploys of a fork for good.
func (m *Manager) endDeploys(ctx context.Context, name string) error {
	if err := m.cfg.Purge(name); err != nil { // first, or a commit could start another deploy
		return err
	}
	return m.cfg.Deploys.CancelAll(ctx, name)
}

// isScrubbed reports whether the fork's users could read a volume. What a failed creation or refresh has copied must not be kept.
func (rec record) isScrubbed(volumeID string) bool {
	return rec.Complete && (rec.Saved == nil || slices.Contains(rec.Saved.Volumes, volumeID))
}

// removeContainers removes the apps and tasks of a fork, and waits until the cells that respond have stopped them.
func (m *Manager) removeContainers(ctx context.Context, name string) (err error) {
	sched := m.cfg.Scheduler
	names := sched.AppNames(name)
	interrupted := m.waitUntil(ctx, func() bool {
		for _, t := range sched.Tasks() {
			if app.ProjectOf(t.Name) == name { // either step fails in some states of a task, and the next round tries again
				_, _ = sched.CancelTask(ctx, t.Name)
				_ = sched.DeleteTask(ctx, t.Name)
			}
		}
		err = m.install(ctx, name, nil)
		return err != nil || !sched.HasContainers(name)
	})

	m.cfg.ForgetLogs(names...) // with the lines from while they stopped
	return errors.Join(err, interrupted)
}

// volumesIn returns the recorded volumes of a fork. Spares have the names that their cells claim, and may be anybody's data.
func (m *Manager) volumesIn(name string) []app.VolumeStatus {
	return slices.DeleteFunc(m.cfg.Scheduler.Volumes().List(), func(v app.VolumeStatus) bool {
		return app.ProjectOf(v.Owner()) != name || v.State == app.VolumeSpare
	})
}

// waitUntil polls isDone, less often as time goes by.
func (m *Manager) waitUntil(ctx context.Context, isDone func() bool) error {
	const shortest, longest = 20 * time.Millisecond, 5 * time.Second

	for began := time.Now(); !isDone(); {
		if !backoff.Sleep(ctx, min(shortest+time.Since(began)/10, longest)) {
			return ctx.Err()
		}
	}
	return nil
}
