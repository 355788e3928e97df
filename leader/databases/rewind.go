package databases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/apply/database"
	"lattice/internal/backoff"
	"lattice/operations"
)

// A restore to a point in time fills a new volume in a container that runs no server, and then lets the database serve that, as an
// upgrade does. If it's interrupted, the volume is deleted, so no server ever resumes a recovery.

// commitDelay is how long after a moment a round has all commits up to it.
const commitDelay = time.Second

// A source is an archive from which a database can be restored: in one of its volumes, or at the backup location.
type source struct {
	history
	volume app.VolumeStatus
	tenure string // at the backup location; its Version has to be read from there

	isCurrent bool                // the database runs on the volume
	files     database.FileReader // see openSource
}

// sourcesOf returns the archives of a database, the one that is nearest at hand first.
func (m *Manager) sourcesOf(s service) (all []source) {
	name := s.status.App.Name
	rec, _ := m.archiveOf(name)
	volumes := m.cfg.Scheduler.Volumes().List()
	for _, v := range volumes {
		h, hasArchive := rec.historyOf(name, v, volumes)
		if !hasArchive || v.Removing || v.IsLost() || v.State == app.VolumeSpare {
			continue
		}

		src := source{history: h, volume: v, isCurrent: v.VolumeKey == s.Versions[0].Key(name)}
		isGrowing := rec.IsCurrent && rec.Data == m.dataOf(v) && s.Change == nil && s.status.ServerState() == "ready"
		if last := len(src.Windows) - 1; src.isCurrent && isGrowing && last >= 0 && !m.archiverOf(name).isFailing() {
			src.Windows = slices.Clone(src.Windows)
			src.Windows[last].Until = time.Time{}
		}

		if src.isCurrent {
			src.Version = s.Versions[0]
			all = slices.Insert(all, 0, src)
		} else {
			all = append(all, src)
		}
	}

	a := m.archiverOf(name)
	a.locked(func() {
		for _, tenure := range slices.Sorted(maps.Keys(a.offsite)) {
			all = append(all, source{history: history{Windows: a.offsite[tenure]}, tenure: tenure})
		}
	})
	return all
}

// historyOf returns the history in one of the cluster's volumes, if that has an archive of the database with a name.
func (rec archiveRecord) historyOf(name string, v app.VolumeStatus, all []app.VolumeStatus) (h history, exists bool) {
	if h, exists = rec.Volumes[v.ID]; exists || v.App != name {
		return h, exists
	}

	// A plain volume gets a new ID when it moves.
	for _, id := range slices.Sorted(maps.Keys(rec.Volumes)) {
		isGone := !slices.ContainsFunc(all, func(other app.VolumeStatus) bool { return other.ID == id && !other.Removing })
		if isGone && rec.Volumes[id].Version.Volume == v.Name {
			h.Version = rec.Volumes[id].Version
			h.Windows = slices.Concat(h.Windows, rec.Volumes[id].Windows)
		}
	}
	return h, len(h.Windows) > 0
}

func (a *archiver) isFailing() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.troubles[archiving].isReported(archiving, time.Now())
}

// CheckMoment returns an ErrInvalid unless a database seems to be restorable to a moment. It wakes nothing, and changes nothing.
func (m *Manager) CheckMoment(name string, at time.Time) error {
	s, err := m.load(name)
	if err != nil {
		return err
	}

	recovery := m.recoveryOf(s)
	switch {
	case recovery == nil:
		if err := m.checkCanRecover(s); err != nil {
			return err
		}
		return app.WithRemedies(app.Invalid("%s has no point-in-time recovery", name),
			app.NewRemedy("turns it on for the future", "database", "recovery", name, "on"))
	case at.After(time.Now().Add(commitDelay)):
		return app.Invalid("%s is in the future: it's %s now", at.Format(app.MomentLayout), time.Now().In(at.Location()).Format(app.MomentLayout))
	}

	err = recovery.CheckMoment(name, at)
	if windows := recovery.Windows; err != nil && s.status.App.Stopped && len(windows) > 0 && at.After(windows[len(windows)-1].From) {
		return app.WithRemedies(err, app.NewRemedy("lets it archive what it has written since", "start", name))
	}
	return err
}

// openSource returns the archive that restores a database to a moment, with its files and a version that can read them.
// prefersOffsite is for drills. Otherwise, the backup location is the last resort.
func (m *Manager) openSource(ctx context.Context, s service, at time.Time, prefersOffsite bool) (src source, err error) {
	name := s.status.App.Name
	if s.Change != nil {
		return src, errBusy(name)
	}
	if _, isOn := m.archiveOf(name); !isOn || at.After(time.Now().Add(commitDelay)) {
		return src, m.CheckMoment(name, at)
	}

	var live roundResult
	var failure error
	if s.status.ServerState() == "ready" {
		backoff.Sleep(ctx, time.Until(at.Add(commitDelay)))
		live, failure = m.round(ctx, s, false)
	}

	find := func() bool {
		all := m.sourcesOf(s)
		if prefersOffsite {
			slices.Reverse(all)
		}
		i := slices.IndexFunc(all, func(src source) bool {
			if src.isCurrent && s.status.ServerState() == "ready" && live.server != nil {
				return live.Files.Windows().Contains(at)
			}
			return src.Windows.Contains(at)
		})
		if i >= 0 {
			src = all[i]
		}
		return i >= 0
	}
	if !find() {
		failure = errors.Join(failure, m.readOffsite(ctx, name))
	}
	if !find() {
		refusal := m.CheckMoment(name, at)
		if refusal == nil {
			refusal = app.Conflict("the archive of %s doesn't reach %s yet", name, at.Format(app.MomentLayout))
		}
		return src, errors.Join(refusal, failure)
	}

	switch {
	case src.tenure != "":
		return m.withOffsiteFiles(ctx, s, src, at)
	case src.isCurrent && live.server != nil:
		src.files = live.server.Files(live.Files.PartFor(at))
	case !src.isCurrent || s.status.App.DesiredInstances() == 0:
		src.files = func(ctx context.Context, each func(string, int64, io.Reader) error) error {
			return m.cfg.ReadArchive(ctx, src.volume.ID, each)
		}
	}

	src.Version = s.newestLike(src.Version)
	return src, m.cfg.Images.CheckKept(ctx, serving(s.template, s.status.App, src.Version, &change{}))
}

// newestLike returns the current version if that can read the files of v, since it may have had minor updates, and otherwise v.
func (s service) newestLike(v version) version {
	if current := s.Versions[0]; current.Major == v.Major && current.Variant == v.Variant {
		return current
	}
	return v
}

func (m *Manager) withOffsiteFiles(ctx context.Context, s service, src source, at time.Time) (_ source, err error) {
	b := app.VolumeBackup{Name: "the WAL at the backup location", Volume: s.Versions[0].Key(s.status.App.Name)}
	if b.Database, src.files, err = m.openOffsite(ctx, b.Volume.App, src.tenure, at); err != nil {
		return src, err
	}

	src.Version = s.Versions[0]
	if !src.Version.canRead(b) {
		src.Version, err = m.versionFor(ctx, s.template, s, b, func(_, _ app.App) error { return nil }) // the database has run it
	}
	return src, err
}

// checkReadable returns an error unless another container can get the files of src.
func (src source) checkReadable(name string) error {
	if src.files != nil {
		return nil
	}
	return app.WithRemedies(app.Conflict("the archive of %s can't be read while its server fails", name),
		app.NewRemedy("frees its volume", "stop", name))
}

// RestoreAt implements server.Databases.
func (m *Manager) RestoreAt(ctx context.Context, name string, r api.DatabaseRestore, check server.AppCheck, step func(string)) error {
	if r.As == "" {
		return m.Rewind(ctx, name, r.At, step, nil)
	}

	copyName := app.JoinName(r.As, app.ProjectOf(name))
	if (app.Service{Name: copyName}).Validate() != nil {
		return app.Invalid("invalid name %q for the new database: use a-z, 0-9, - and _", r.As)
	}

	s, err := m.load(name)
	if err != nil {
		return err
	}
	if err := m.cfg.CheckEntry(ctx, name, s.status.App); err != nil {
		return err
	}
	return m.restoreAs(ctx, s, copyName, r.At, check, step)
}

// Rewind gives a database the data of a moment, and keeps its current data. If it fails or ctx ends, the database has its current
// data. commit may be nil. It's called when the data is ready and before clients can connect, and its error cancels the restore.
func (m *Manager) Rewind(ctx context.Context, name string, at time.Time, step func(string), commit func() error) error {
	return m.changeVersion(ctx, name, func(s service) error {
		step("Looking for the moment in the archive")
		src, err := m.openSource(ctx, s, at, false) // it reads a volume without a server, so no round deletes files
		if err != nil {
			return err
		}
		if s.status.App.DesiredInstances() == 0 {
			return s.checkReady("a restore in place")
		}

		failure := m.fill(ctx, s, src, at, step, commit)
		if failure != nil && m.hasChange(name) {
			step("That has failed, so the restore is being undone")
		}
		err = m.settle(operations.ForUndo(ctx), name, step)
		switch {
		case failure != nil && err != nil:
			return app.Conflict("the restore failed: %v\nThe data is unchanged, but %s isn't running again yet: %v", failure, name, err)
		case failure != nil:
			return app.Conflict("the restore failed, so %s runs on its unchanged data: %v", name, failure)
		case err != nil:
			return app.WithRemedies(app.Conflict("the data was restored, but %v", err),
				app.NewRemedy("returns to the data that it has replaced", "database", "rollback", name))
		}
		return m.confirmChange(ctx, name, step)
	})
}

// fill restores a moment to a new volume of a locked service, which then becomes the current one.
func (m *Manager) fill(ctx context.Context, s service, src source, at time.Time, step func(string), commit func() error) error {
	name, from := s.status.App.Name, s.Versions[0]
	volumes := m.volumesOf(name)
	copies := currentCopies(volumes[from.Volume], time.Now())
	to := src.Version
	to.Volume = s.freeVolume("data", volumes)

	c := newRewind(from.Volume, s.status.App)
	c.To = to
	c.StoreID = m.cfg.StoreID
	c.Scratch = []string{to.Volume}
	withoutServer := func(a app.App) app.App {
		a = recovering(s.template, a, to, c)
		a.VolumeSettings = maps.Collect(maps.All(a.VolumeSettings))
		a.VolumeSettings[to.Volume] = volumes[from.Volume].Settings // so that it has its limit and copies from the start
		return a
	}
	if _, err := m.cfg.Scheduler.DryRunUpdate(ctx, withoutServer(s.status.App), app.RolloutOptions{}); err != nil {
		return fmt.Errorf("it needs another volume: %w", err)
	}

	recovery.Checkpoint(ctx, goal{Name: name, Volume: to.Volume})
	if rec, isOn := m.archiveOf(name); isOn { // with the times of the last round
		if err := m.putArchive(name, rec); err != nil {
			return err
		}
	}
	s.Change = c
	if err := m.save(name, s.record); err != nil {
		return err
	}

	step("Stopping the server")
	db, err := m.start(ctx, name, withoutServer)
	if err != nil {
		return err
	}
	if src.isCurrent { // it's mounted
		src.files = nil
	}
	filled := m.volumesOf(name)[to.Volume]
	db.LimitMB = filled.Policy.SizeMB
	if err := db.Recover(ctx, at, src.files, step); err != nil {
		return err
	}
	if err := m.awaitCopies(ctx, filled, copies, step); err != nil {
		return err
	}
	if commit != nil {
		if err := commit(); err != nil {
			return err
		}
	}

	s.Change = c.filled()
	return m.save(name, s.withCurrent(to))
}

// restoreAs creates a database with the data that another one had at a moment.
func (m *Manager) restoreAs(ctx context.Context, from service, name string, at time.Time, check server.AppCheck, step func(string)) error {
	unlock, err := m.lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()

	if _, isKnown := m.records.Get(name); isKnown || len(m.volumesOf(name)) > 0 {
		return fmt.Errorf("the database %s, or its data, %w: choose another name for the copy", name, app.ErrExists)
	}

	step("Looking for the moment in the archive")
	original := from.status.App
	defer m.archiverOf(original.Name).keepFiles()()
	src, err := m.openSource(ctx, from, at, false)
	if err != nil {
		return err
	}
	if err := src.checkReadable(original.Name); err != nil {
		return err
	}

	r := request{command: original.Command, restored: &src.Version}
	r.DatabaseRequest = api.DatabaseRequest{Template: from.Template, Image: src.Version.Image, MemoryMB: original.MemoryMB}
	r.args = from.template.ArgsInFork(original.Args, src.Version.Major) // its subscriptions and archive are the original's
	recovery.Checkpoint(ctx, goal{Name: name, Volume: "data"})
	failure := m.create(ctx, name, r, func(before, after app.App) error {
		before.Image = after.Image // the project has run it
		return check(before, after)
	})
	if failure == nil {
		step("Creating " + name)
		failure = m.fillNew(ctx, name, src, at, step)
	}

	var unsettled error
	if m.hasChange(name) {
		unsettled = m.settle(operations.ForUndo(ctx), name, step)
	}
	switch {
	case m.hasChange(name):
		err := app.Conflict("%s isn't running yet, and %s is unchanged: %v", name, original.Name, errors.Join(failure, unsettled))
		return operations.Unsettled(err)
	case failure != nil:
		return fmt.Errorf("the restore failed, so %s wasn't created: %w", name, failure)
	case unsettled != nil:
		return app.Conflict("the data was restored, but %v", unsettled)
	}
	return m.confirmChange(ctx, name, step)
}

// fillNew restores a moment to a locked service that was created without a server.
func (m *Manager) fillNew(ctx context.Context, name string, src source, at time.Time, step func(string)) error {
	s, err := m.load(name)
	if err != nil {
		return err
	}
	if err := m.recoverIn(ctx, s, src, at, step); err != nil {
		return err
	}

	s.Change = &change{From: s.Versions[0].Volume, Args: s.Change.Args, Usual: s.Change.Usual}
	return m.save(name, s.record)
}

// recoverIn waits for the container of a service that runs no server, and fills its volume.
func (m *Manager) recoverIn(ctx context.Context, s service, src source, at time.Time, step func(string)) error {
	db, err := m.awaitServer(ctx, s.template, s.status.App)
	if err != nil {
		return err
	}
	db.LimitMB = m.volumesOf(s.status.App.Name)[s.Versions[0].Volume].Policy.SizeMB
	return db.Recover(ctx, at, src.files, step)
}

// abandon deletes a locked service whose volume was never filled. If the store was restored since, it may have been filled later, so its
// data is kept.
func (m *Manager) abandon(ctx context.Context, s service) error {
	name := s.status.App.Name
	if err := m.remove(ctx, name, s.Change.StoreID == m.cfg.StoreID); err != nil {
		return err
	}
	if rec, exists := m.records.Get(name); exists {
		rec.Change = nil
		return m.save(name, rec)
	}
	return nil
}
