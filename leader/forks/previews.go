package forks

import (
	"context"

	"lattice/app"
	"lattice/app/fork"
)

// Changed returns a channel that is closed when a fork or a project's settings for forks change.
func (m *Manager) Changed() <-chan struct{} { return m.changed.Changed() }

// DataOf returns the data that a new fork of parent would get. The volumes in app.ForkedData.To mean nothing.
func (m *Manager) DataOf(parent app.Project) []app.ForkedData {
	future := app.Project{Name: parent.Name, Fork: &app.Fork{Parent: parent.Name}}
	return fork.PlanData(future, m.appsIn(parent.Name), parent.Forks.Skip)
}

// UpdateVariables gives the fork p the current variables for forks, for its next deploy. Those that a user has changed in p stay.
func (m *Manager) UpdateVariables(ctx context.Context, p app.Project) error {
	values, err := m.variablesFor(m.parentOf(p))
	if err != nil || len(values) == 0 || p.Fork.State != app.ForkReady {
		return err
	}
	return m.cfg.Deploys.UpdateForkVariables(app.PrincipalFromContext(ctx), p, values)
}
