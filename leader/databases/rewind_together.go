package databases

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
)

// The rollback of a release takes databases back together with apps and other volumes. Each database gets its data ready, and notes
// the rollback's ID in its change. The scheduler then decides for all with one write, which sets the RestoredBy of their apps to that ID.
// A leader that stops before that write leaves changes that are undone, and one that stops after it changes that are finished.

// decided returns r with the volume that it has filled as the current one, if the rollback that it waits for has reached its app, a.
func (r record) decided(a app.App) record {
	if c := r.Change; c != nil && c.Rollback != "" && c.Rollback == a.RestoredBy {
		r = r.withCurrent(c.To)
		r.Change = c.filled()
	}
	return r
}

// CanRewind reports whether a volume is the current one of a database whose point-in-time recovery has a base backup.
func (m *Manager) CanRewind(volume app.VolumeKey) bool {
	if _, isOn := m.archiveOf(volume.App); !isOn {
		return false
	}
	s, err := m.load(volume.App)
	if err != nil || s.Versions[0].Key(volume.App) != volume {
		return false
	}
	r := m.recoveryOf(s)
	return r != nil && len(r.Windows) > 0
}

var errOtherDatabase = errors.New("another database couldn't be restored")

// RewindTogether is Rewind for any number of databases, by their names. commit is called once, when all have their data ready and none
// accepts clients. They all go back if it sets the RestoredBy of their apps to id, even if it then fails. Otherwise none does.
func (m *Manager) RewindTogether(
	ctx context.Context, id string, moments map[string]time.Time, step func(string), commit func() error,
) error {
	if len(moments) == 0 {
		return commit()
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var unready atomic.Int64
	unready.Store(int64(len(moments)))
	var refusal error
	decided := make(chan struct{})
	decide := sync.OnceFunc(func() { close(decided) })

	awaitDecision := func(name string) error {
		if err := m.noteRollback(name, id); err != nil {
			return err
		}
		if unready.Add(-1) == 0 { // so no other one has failed
			refusal = commit()
			decide()
		}

		<-decided
		switch now, _ := m.cfg.Scheduler.Status(name); { // without the app, nothing was decided
		case now.App.RestoredBy == id:
			return nil
		case refusal != nil:
			return refusal
		}
		return errOtherDatabase
	}

	names := slices.Sorted(maps.Keys(moments))
	failures := make([]error, len(names))
	var running sync.WaitGroup
	for i, name := range names {
		running.Go(func() {
			report := func(text string) { step(name + ": " + text) }
			failures[i] = m.Rewind(ctx, name, moments[name], report, func() error { return awaitDecision(name) })
			if unready.Load() > 0 {
				cancel(errOtherDatabase)
			}
			decide()
			if failures[i] != nil && !m.cfg.Operations.IsLocked(resourceOf(name)) {
				m.adoptChange(name)
			}
		})
	}
	running.Wait()

	if err := errors.Join(failures...); err != nil {
		return err
	}
	return refusal
}

// noteRollback makes the filled volume of a locked database depend on a rollback.
func (m *Manager) noteRollback(name, id string) error {
	s, err := m.load(name)
	if err != nil {
		return err
	}

	s.Change = new(*s.Change)
	s.Change.Rollback = id
	return m.save(name, s.record)
}
