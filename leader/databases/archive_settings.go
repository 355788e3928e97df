package databases

import (
	"cmp"
	"context"
	"time"

	"lattice/api"
	"lattice/app"
)

const minArchiveMB = 64

// SetRecovery implements server.Databases.
func (m *Manager) SetRecovery(ctx context.Context, name string, r api.RecoverySettings) error {
	if mb := r.MaxMB; mb != nil && *mb != 0 && (*mb < minArchiveMB || *mb > app.MaxSizeMB) {
		return app.Invalid("invalid bound of %d MiB for the archive: use %dM to 16T, or 0 for the default", *mb, minArchiveMB)
	}

	return m.changeVersion(ctx, name, func(s service) error {
		endTurn, err := m.turns.Acquire(ctx, name)
		if err != nil {
			return err
		}
		defer endTurn()

		if !r.On {
			return m.turnOff(ctx, s)
		}
		if err := m.checkCanRecover(s); err != nil {
			return err
		}

		rec, _ := m.archiveOf(name)
		rec.MaxMB = *cmp.Or(r.MaxMB, &rec.MaxMB)
		rec.MaxBytes = 0 // until the next round
		a := m.archiverOf(name)
		a.locked(func() {
			a.nextAt = time.Time{}
			a.baseAfter = time.Time{}
			delete(a.troubles, keeping)
		})
		return m.archives.Put(name, rec)
	})
}

func (m *Manager) checkCanRecover(s service) error {
	name := s.status.App.Name
	switch p := m.cfg.Scheduler.Project(app.ProjectOf(name)); {
	case p.Fork != nil:
		return app.Invalid("%s is in a fork, and forks have no point-in-time recovery: refresh the fork to get new data", name)
	case !s.template.CanRecover(s.Versions[0].Major):
		return app.WithRemedies(app.Invalid("only PostgreSQL 13 and later has point-in-time recovery, and %s runs %s", name, s.Versions[0].Image),
			app.NewRemedy("takes a snapshot of it every hour", "volume", "set", name, "--snapshot-every", "@hourly"))
	}
	return nil
}

// turnOff ends the point-in-time recovery of a database. The caller has its turn.
func (m *Manager) turnOff(ctx context.Context, s service) error {
	name := s.status.App.Name
	if _, isOn := m.archiveOf(name); !isOn {
		return nil
	}
	if err := s.checkReady("its archive to be deleted"); err != nil {
		return err
	}

	a := m.archiverOf(name)
	a.locked(func() {
		if a.stopBase != nil {
			a.stopBase()
		}
	})
	if err := m.clearData(ctx, s, false); err != nil {
		return app.Conflict("point-in-time recovery stays on, because the archive of %s can't be deleted: %v", name, err)
	}
	a.locked(func() { clear(a.troubles) })
	return nil
}

// clearNewData calls clearData if point-in-time recovery is off, and the database has got other data since. A backup, a fork or a kept
// volume brings its replication slot along, which would collect WAL for nobody.
func (m *Manager) clearNewData(ctx context.Context, s service) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()

	name := s.status.App.Name
	endTurn, err := m.turns.Acquire(ctx, name)
	if err != nil {
		return err
	}
	defer endTurn()

	rec, _ := m.archives.Get(name)
	if !rec.IsOff || rec.Data == m.dataOf(m.volumesOf(name)[s.Versions[0].Volume]) {
		return nil
	}
	return m.clearData(ctx, s, true)
}

// clearData deletes the archive and the replication slot in a database's current volume, and records that point-in-time recovery is off.
func (m *Manager) clearData(ctx context.Context, s service, isBackground bool) error {
	server, volume, err := m.archiveServer(s, isBackground)
	if err != nil {
		return err
	}
	if s.template.CanRecover(s.Versions[0].Major) {
		if err := server.StopArchiving(ctx); err != nil {
			return err
		}
	}

	return m.archives.Change(func(changes map[string]*archiveRecord) error {
		if _, exists := m.archives.Get(volume.App); exists {
			changes[volume.App] = &archiveRecord{IsOff: true, Data: m.dataOf(volume)}
		}
		return nil
	})
}
