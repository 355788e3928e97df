package forks

import (
	"context"
	"fmt"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply/database"
)

// persistTimeout is how long a server may take to save, as for pre_snapshot hooks.
const persistTimeout = 2 * time.Minute

// persistParent has the parent's servers write what they only have in memory to their files, if the fork gets the current data. As with a
// pre_snapshot hook, a failure doesn't stop the fork, and its notes name the server.
func (m *Manager) persistParent(ctx context.Context, o order) (notes []string) {
	if o.project.Fork.Source != (app.ForkSource{}) {
		return nil
	}

	for _, s := range m.statusesIn(o.parent.Name) {
		t := database.SavesLazily(s.App)
		for _, in := range s.Instances {
			hasSavedAtItsStop := in.Asleep() && in.Sleep.Stop
			if t == nil || !in.Up() || hasSavedAtItsStop {
				continue
			}

			o.progress("Saving the data of " + in.Name())
			if err := m.persist(ctx, s.App, t, in); err != nil {
				notes = append(notes, fmt.Sprintf("the fork may have older keys than %s, which couldn't save them: give it a hook with "+
					"'ltc update %s --pre-snapshot COMMAND'", in.Name(), s.App.Name))
				m.cfg.Log.Warn("can't save the data of a server for a fork", "app", s.App.Name, "err", err)
			}
		}
	}
	return notes
}

func (m *Manager) persist(ctx context.Context, a app.App, t *database.Template, in app.Instance) error {
	ctx, cancel := context.WithTimeout(ctx, persistTimeout)
	defer cancel()

	open := func(ctx context.Context, r sessions.Request) (sessions.Conn, error) {
		return m.openSession(ctx, a.Name, in.Index, r)
	}
	return (&database.Server{App: a, Template: t, Open: open}).Persist(ctx)
}
