package databases

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/apply/database"
	"lattice/internal/backoff"
)

// A backup location on another machine gets the files of each archive, in a directory for each tenure, so that histories never mix.
// It's pruned by age alone: what a full disk takes from the archive, it keeps.

// versionFile has the app.DatabaseBackup that can read a tenure's files.
const versionFile = "version.json"

const (
	sweepInterval = time.Hour

	// tenureRetention is how long the location keeps a tenure after its end. After a fire, it has the only copy of the last hours, and
	// a new machine may take weeks.
	tenureRetention = 30 * 24 * time.Hour
)

// beginCopies starts the uploads that follow a round, unless they are still running. A base backup doesn't hold up the WAL.
func (m *Manager) beginCopies(ctx context.Context, r roundResult, running *sync.WaitGroup) {
	a := m.archiverOf(r.server.App.Name)
	for kind, of := range map[database.FileKind]task{database.WALFile: copyingWAL, database.BaseFile: copyingBases} {
		if !m.cfg.Offsite.KeepsWAL() {
			a.report(of, nil)
			continue
		}

		a.locked(func() {
			if a.copying[kind] {
				return
			}
			a.copying[kind] = true
			a.readers++
			running.Go(func() {
				defer a.locked(func() { a.readers-- })
				defer a.locked(func() { delete(a.copying, kind) })
				a.report(of, m.copyOffsite(ctx, r, kind))
			})
		})
	}
}

// copyOffsite uploads the base backups that the location lacks or, for another kind, all other files.
func (m *Manager) copyOffsite(ctx context.Context, r roundResult, kind database.FileKind) error {
	name := r.server.App.Name
	a := m.archiverOf(name)
	bases := r.Files.Only(database.BaseFile)
	if len(bases) == 0 || (kind == database.BaseFile && a.hasOffsite(r.tenure, bases)) {
		return nil
	}

	all, err := m.cfg.Offsite.ListWAL(ctx, name)
	if err != nil {
		return err
	}
	there := database.ParseArchive(all[r.tenure])
	missing := r.Files.Without(there)

	// A span follows the WAL that it vouches for.
	wanted := slices.Concat(missing.Only(database.WALFile), missing.Only(database.SpanFile))
	if kind == database.BaseFile {
		wanted = missing.Only(database.BaseFile)
		slices.Reverse(wanted)
	} else if !slices.Contains(all[r.tenure], versionFile) {
		described, _ := json.Marshal(r.backup) // it only has strings and numbers
		if err := m.cfg.Offsite.PutWAL(ctx, name, r.tenure, versionFile, bytes.NewReader(described)); err != nil {
			return err
		}
	}

	err = r.server.Files(wanted)(ctx, func(file string, _ int64, content io.Reader) error {
		return m.cfg.Offsite.PutWAL(ctx, name, r.tenure, file, content)
	})
	if err != nil {
		return err
	}
	if kind == database.BaseFile {
		a.locked(func() { a.offsiteBases = append(bases.Names(), r.tenure) })
		return m.readOffsite(ctx, name)
	}

	there = append(there, wanted...)
	surplus := there.Superseded()
	if len(missing.Only(database.BaseFile)) == 0 { // otherwise the WAL for those would seem to be useless
		surplus = there.Expired(time.Now().Add(-app.RecoveryWindow), 0).Without(r.Files)
	}
	all[r.tenure] = there.Names()
	a.noteOffsite(all)
	return m.cfg.Offsite.RemoveWAL(ctx, name, r.tenure, surplus.Names())
}

// hasOffsite reports whether the last upload has left these base backups in the directory of a tenure.
func (a *archiver) hasOffsite(tenure string, bases database.Archive) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Equal(a.offsiteBases, append(bases.Names(), tenure)) && len(a.offsite[tenure]) > 0
}

// readOffsite learns what the backup location can restore of a database.
func (m *Manager) readOffsite(ctx context.Context, name string) error {
	if !m.cfg.Offsite.KeepsWAL() {
		return nil
	}

	all, err := m.cfg.Offsite.ListWAL(ctx, name)
	if err == nil {
		m.archiverOf(name).noteOffsite(all)
	}
	return err
}

// noteOffsite takes the names of files by tenure.
func (a *archiver) noteOffsite(all map[string][]string) {
	windows := map[string]app.TimeRanges{}
	for tenure, names := range all {
		windows[tenure] = database.ParseArchive(names).Windows()
	}
	a.locked(func() { a.offsite = windows })
}

// sweepOffsite deletes the tenures that have ended long ago, also those of removed databases, until ctx is done.
func (m *Manager) sweepOffsite(ctx context.Context) {
	for more := true; more; more = backoff.Tick(ctx, sweepInterval) {
		if !m.cfg.Offsite.KeepsWAL() {
			continue
		}

		names, err := m.cfg.Offsite.WALDatabases(ctx)
		for _, name := range names {
			err = errors.Join(err, m.sweep(ctx, name))
		}
		if err != nil && ctx.Err() == nil {
			m.cfg.Log.Warn("can't delete old WAL at the backup location", "err", err)
		}
	}
}

// sweep keeps the current tenure of a database, which may just be asleep.
func (m *Manager) sweep(ctx context.Context, name string) error {
	all, err := m.cfg.Offsite.ListWAL(ctx, name)
	if err != nil {
		return err
	}

	rec, isOn := m.archiveOf(name)
	for _, tenure := range slices.Sorted(maps.Keys(all)) {
		files := database.ParseArchive(all[tenure])
		isExpired := len(files.Expired(time.Now().Add(-tenureRetention), 0)) == len(files)
		if !isExpired || (isOn && tenure == rec.Tenure) {
			continue
		}
		if err := m.cfg.Offsite.RemoveWAL(ctx, name, tenure, all[tenure]); err != nil {
			return err
		}
		delete(all, tenure)
	}

	if isOn {
		m.archiverOf(name).noteOffsite(all)
	}
	return nil
}

// deleteHistory deletes what is left of the archives of a database whose data a user has deleted. Otherwise the next database with its
// name could be restored to that data.
func (m *Manager) deleteHistory(ctx context.Context, name string) error {
	if _, exists := m.archives.Get(name); !exists {
		return nil
	}

	isInFork := m.cfg.Scheduler.Project(app.ProjectOf(name)).Fork != nil
	if m.cfg.Offsite.KeepsWAL() && !isInFork {
		if err := m.removeOffsite(ctx, name); err != nil {
			return app.WithRemedies(app.Conflict("the volumes of %s are deleted, but not its WAL at the backup location: %v", name, err),
				app.NewRemedy("tries again", "database", "remove", name, "--delete-data"))
		}
	}

	defer m.archivers.Delete(name)
	return m.archives.Delete(name)
}

func (m *Manager) removeOffsite(ctx context.Context, name string) error {
	all, err := m.cfg.Offsite.ListWAL(ctx, name)
	for tenure, files := range all {
		err = errors.Join(err, m.cfg.Offsite.RemoveWAL(ctx, name, tenure, files))
	}
	return err
}

// openOffsite returns the description of a tenure at the backup location, and the files that restore a moment from it.
func (m *Manager) openOffsite(ctx context.Context, name, tenure string, at time.Time) (app.DatabaseBackup, database.FileReader, error) {
	const maxDescription = 1 << 20

	var described app.DatabaseBackup
	err := m.offsiteFiles(name, tenure, []string{versionFile})(ctx, func(_ string, _ int64, content io.Reader) error {
		return json.NewDecoder(io.LimitReader(content, maxDescription)).Decode(&described)
	})
	if err != nil {
		return described, nil, err
	}

	all, err := m.cfg.Offsite.ListWAL(ctx, name)
	return described, m.offsiteFiles(name, tenure, database.ParseArchive(all[tenure]).PartFor(at).Names()), err
}

func (m *Manager) offsiteFiles(name, tenure string, files []string) database.FileReader {
	return func(ctx context.Context, each func(string, int64, io.Reader) error) error {
		for _, file := range files {
			content, size, err := m.cfg.Offsite.OpenWAL(ctx, name, tenure, file)
			if err != nil {
				return fmt.Errorf("read %s at the backup location: %w", file, err)
			}
			if err := errors.Join(each(file, size, content), content.Close()); err != nil {
				return err
			}
		}
		return nil
	}
}
