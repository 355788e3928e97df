package forks

import (
	"context"
	"slices"

	"lattice/app"
)

// restoreMoment fills the databases that come from their parents' archives, and returns the apps that can read the result.
func (m *Manager) restoreMoment(ctx context.Context, o order, apps []app.App) ([]app.App, error) {
	name := o.project.Name
	if !slices.ContainsFunc(o.project.Fork.Data, func(d app.ForkedData) bool { return d.FromArchive }) {
		return apps, nil
	}

	run := func(a app.App) error {
		if err := m.install(ctx, name, []app.App{a}); err != nil {
			return err
		}
		return m.start(ctx, name, []string{a.Name})
	}
	apps, err := m.cfg.Databases.ForkAt(context.WithValue(ctx, ownWorkKey{}, name), o.project, apps, run, o.progress)
	if err != nil {
		return nil, err
	}
	return apps, m.stop(ctx, name)
}
