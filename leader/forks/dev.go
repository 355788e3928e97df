package forks

import (
	"context"
	"errors"
	"time"

	"lattice/app"
	"lattice/app/fork"
)

// provideDevFork returns the dev fork that the principal of ctx has of parent, and creates it if there is none.
func (m *Manager) provideDevFork(ctx context.Context, parent string, r app.ForkRequest) (s app.ForkStatus, err error) {
	who := app.PrincipalFromContext(ctx)
	switch {
	case r != app.ForkRequest{Dev: true}:
		return s, app.Invalid("a request for a dev fork can't have a name or settings: leave them out, and change the fork afterwards")
	case who.ID == "" || who.Deploy != nil:
		return s, app.Forbidden("only users and tokens have dev forks: do it again as a user")
	case !app.IsProjectName(parent):
		return s, app.Invalid("invalid project %.100q: use a-z, 0-9 and hyphens", parent)
	}

	// Two requests of one user try the same names. The slower one finds its name taken, and then the fork.
	for _, name := range fork.DevNames(parent, who.Name) {
		if own, found := fork.DevFork(who, parent, m.cfg.Scheduler.Forks()); found {
			if !m.isReplaceable(own) {
				return m.reuse(ctx, own.Name)
			}
			name = own.Name
		} else if err = m.cfg.CheckUnused(ctx, parent, name); err != nil { // the guests of an earlier fork would get into this one
			continue
		}

		r.Name = name
		if s, err = m.add(ctx, parent, r); !errors.Is(err, app.ErrExists) {
			break
		}
	}
	return s, err
}

// reuse postpones the expiry of a dev fork, so that only one that nobody works in is deleted.
func (m *Manager) reuse(ctx context.Context, name string) (app.ForkStatus, error) {
	_, err := m.edit(name, func(p *app.Project) { p.Fork.ExpiresAt = fork.Renewed(p.Fork, time.Now()) })
	if err != nil {
		return app.ForkStatus{}, err
	}

	s, err := m.Get(ctx, name)
	if err != nil || s.State != app.ForkReady {
		return s, err
	}
	return s, fork.CheckNotLost(name, m.volumesIn(name), time.Since(m.opened))
}

// isReplaceable reports whether a new fork may take the place of the fork p, which is being removed or has never worked.
func (m *Manager) isReplaceable(p app.Project) bool {
	rec, _ := m.records.Get(p.Name)
	return p.Fork.State == app.ForkRemoving || (p.Fork.State == app.ForkFailed && !rec.Complete)
}
