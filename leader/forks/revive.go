package forks

import (
	"context"
	"fmt"

	"lattice/app"
	"lattice/app/fork"
)

// MakePlaceFor returns an error unless the project of a deleted volume is what it was: an ordinary project, or a fork of the same
// parent. A fork that is gone is created again, with the parent's apps and empty volumes.
func (m *Manager) MakePlaceFor(ctx context.Context, v app.StoredVolume) (isNew bool, err error) {
	name, parent := app.ProjectOf(v.Owner()), v.Deleted.ForkOf
	f := m.cfg.Scheduler.Project(name).Fork
	switch {
	case f == nil && parent == "":
		return false, nil
	case f != nil && f.Parent != parent:
		return false, app.Conflict("%s is now a fork of %s, whose users must not get this data: remove that fork, and free its name",
			name, f.Parent)
	case f != nil && !f.IsRemoved() && f.State != app.ForkRemoving:
		return false, nil
	}

	if err := m.createAgain(ctx, name, v.Deleted); err != nil {
		return false, fmt.Errorf("create the fork %s again: %w", name, err)
	}
	return true, nil
}

func (m *Manager) createAgain(ctx context.Context, name string, d *app.Deletion) error {
	who := app.PrincipalFromContext(ctx)
	if err := who.CheckEdit(d.ForkOf); err != nil {
		return err
	}
	if given, _ := fork.Name(who, d.ForkOf, name); given != name {
		return app.Forbidden("%s can't give a fork this name: ask an admin", who.Name)
	}

	_, hasDevFork := fork.DevFork(who, d.ForkOf, m.cfg.Scheduler.Forks())
	r := app.ForkRequest{Name: name, Source: app.ForkSource{NoData: true}}
	r.Dev = d.DeveloperID != "" && d.DeveloperID == who.ID && !hasDevFork
	if len(m.appsIn(d.ForkOf)) == 0 {
		r.Source = app.ForkSource{Empty: true}
	}
	if _, err := m.add(ctx, d.ForkOf, r); err != nil {
		return err
	}

	// Apps that don't start without their data leave the fork ready, with an error.
	s, err := m.Await(ctx, name, func(string) {})
	if err == nil && s.State != app.ForkReady {
		return errProblem(name)
	}
	return err
}
