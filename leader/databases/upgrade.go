package databases

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/apply/database"
	"lattice/leader/rollout"
	"lattice/operations"
)

// An upgrade is a trial, and then three ordinary updates of the app:
//
//  1. The old version restarts without clients, and dumps everything to a temporary volume.
//  2. The new version starts without clients on a new volume, and loads the dump. The volume's copies then have to catch up.
//  3. settle lets the clients back in.
//
// The new version only becomes the record's current one after step 2, so step 3 also undoes an upgrade that has failed,
// was cancelled, or was left by another leader. Only the old version ever mounts the old volume.

const startLimit = 15 * time.Minute // for one update of the app, including the pull

// A goal is what an upgrade or a rollback is to achieve.
type goal struct {
	Name   string `json:"name"`   // of the service
	Volume string `json:"volume"` // of the version that it should run

	Trial string `json:"trial,omitempty"` // the unique name of a task that may be left
}

var recovery = operations.Recovery[goal]{Kinds: []app.OperationKind{app.OperationUpgrade, app.OperationRewind}}

// Upgrade implements server.Databases.
func (m *Manager) Upgrade(ctx context.Context, name, image string, check server.AppCheck, step func(string)) error {
	return m.changeVersion(ctx, name, func(s service) error {
		if err := s.checkReady("an upgrade"); err != nil {
			return err
		}

		next := s.status.App
		next.Image = database.ChooseImage(next.Image, image)
		if err := check(s.status.App, next); err != nil {
			return err
		}
		to, err := m.resolve(ctx, s.template, next)
		if err != nil {
			return err
		}
		if to.Major == "" && s.Versions[0].Major != "" {
			return app.Invalid("%s doesn't say which version of %s it has: use an image that is based on the official one", next.Image, s.Template)
		}

		next.Digest = to.Digest
		if next.Image == s.status.App.Image && m.checkImage(ctx, s, next) == nil {
			return app.WithRemedies(app.Invalid("%s already runs %s", name, next.Image),
				app.NewRemedy("gets its newest minor version", "update", name, "--pull"))
		}

		failure := m.transfer(ctx, s, to, step)
		if failure != nil && m.hasChange(name) {
			step("That has failed, so the upgrade is being undone")
		}
		err = m.settle(operations.ForUndo(ctx), name, step)
		switch {
		case failure != nil && err != nil:
			return app.Conflict("the upgrade failed: %v\nThe data is unchanged, but %s isn't running again yet: %v", failure, name, err)
		case failure != nil:
			return app.Conflict("the upgrade failed, so %s runs %s on its unchanged data: %v", name, s.Versions[0].Image, failure)
		case err != nil:
			return app.WithRemedies(app.Conflict("the data was converted, but %v", err),
				app.NewRemedy("returns to the old version", "database", "rollback", name))
		}
		return m.confirmChange(ctx, name, step)
	})
}

// RollBack implements server.Databases.
func (m *Manager) RollBack(ctx context.Context, name, volume string, step func(string)) error {
	return m.changeVersion(ctx, name, func(s service) error {
		if s.Change != nil && s.Change.From == s.Versions[0].Volume { // it's on its way back already
			return errBusy(name)
		}

		volumes := m.volumesOf(name)
		kept := s.kept(volumes)
		if len(kept) == 0 {
			return app.Invalid("%s has no data from before an upgrade or a restore: 'ltc database import %[1]s --undo' undoes an import, "+
				"and 'ltc volume snapshots %[1]s' lists its snapshots", name)
		}
		if kept = slices.DeleteFunc(kept, func(v version) bool { return volume != "" && v.Volume != volume }); len(kept) == 0 {
			return app.WithRemedies(app.Invalid("%s has no kept volume %.100q", name, volume),
				app.NewRemedy("lists those that it has", "database", "show", name))
		}
		if v := volumes[kept[0].Volume]; v.IsLost() {
			return app.Conflict("volume %s is unavailable on cell %s: try again when it's back", v.VolumeKey, v.Cell)
		}

		m.catchUp(ctx, s)
		s.Change = cmp.Or(s.Change, &change{From: s.Versions[0].Volume, Args: s.status.App.Args})
		if err := m.cfg.Images.CheckKept(ctx, serving(s.template, s.status.App, kept[0], s.Change)); err != nil {
			return err
		}
		recovery.Checkpoint(ctx, goal{Name: name, Volume: kept[0].Volume})
		if err := m.save(name, s.withCurrent(kept[0])); err != nil {
			return err
		}
		if err := m.settle(ctx, name, step); err != nil {
			return app.Conflict("the rollback of %s failed, and all its data is kept: %v", name, err)
		}
		return m.confirmChange(ctx, name, step)
	})
}

// changeVersion calls do with a locked service that the user may change. finishChange settles whatever do leaves unfinished.
func (m *Manager) changeVersion(ctx context.Context, name string, do func(service) error) error {
	unlock, err := m.lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()

	s, err := m.load(name)
	if err != nil {
		return err
	}
	if err := m.cfg.CheckEntry(ctx, name, s.status.App); err != nil {
		return err
	}

	err = do(s)
	if m.hasChange(name) {
		return operations.Unsettled(err)
	}
	return err
}

// hasChange reports whether a service exists, and has an upgrade or a rollback that isn't settled.
func (m *Manager) hasChange(name string) bool {
	s, err := m.load(name)
	return err == nil && s.Change != nil
}

// transfer copies the data to a new volume for the version to, which then becomes the current one.
func (m *Manager) transfer(ctx context.Context, s service, to version, step func(string)) error {
	name, from := s.status.App.Name, s.Versions[0]
	volumes := m.volumesOf(name)
	copies := currentCopies(volumes[from.Volume], time.Now())
	to.Volume = s.freeVolume("data", volumes)
	c := &change{From: from.Volume, Args: s.status.App.Args, To: to, StoreID: m.cfg.StoreID}
	c.Scratch = []string{s.freeVolume("upgrade", volumes), to.Volume}

	withAll := transferring(s.template, s.status.App, from, c)
	withAll.Volumes = append(withAll.Volumes, app.Volume{Source: to.Volume, Path: app.UpgradeDir + "-new"})
	withAll.VolumeSettings = maps.Collect(maps.All(withAll.VolumeSettings))
	withAll.VolumeSettings[to.Volume] = volumes[from.Volume].Settings // so that it has its limit and copies from the start
	if _, err := m.cfg.Scheduler.DryRunUpdate(ctx, withAll, app.RolloutOptions{}); err != nil {
		return fmt.Errorf("it needs two more volumes: %w", err)
	}

	task := app.JoinName("upgrade-"+strings.ToLower(rand.Text()[:8]), app.ProjectOf(name))
	recovery.Checkpoint(ctx, goal{Name: name, Volume: to.Volume, Trial: task})
	defer func() { _ = m.removeTrial(ctx, task) }() // if the store fails, the next leader removes it
	tried, err := m.tryVersion(ctx, s, to, task, step)
	if err != nil {
		return err
	}

	m.catchUp(ctx, s)
	s.Change = c
	if err := m.save(name, s.record); err != nil {
		return err
	}

	step("Restarting " + from.Image + " without clients")
	db, err := m.start(ctx, name, func(a app.App) app.App { return transferring(s.template, a, from, c) })
	if err != nil {
		return err
	}
	step("Dumping the data")
	db.Note = step
	if err := db.Export(ctx, app.UpgradeDir, tried.tool); err != nil {
		return fmt.Errorf("dump the data: %w", err)
	}
	if err := m.removeTrial(ctx, task); err != nil {
		return err
	}

	step("Starting " + to.Image + " on a new volume")
	db, err = m.start(ctx, name, func(a app.App) app.App {
		a = transferring(s.template, a, to, c)
		a.Args = append(a.Args, tried.args...)
		a.VolumeSettings = withAll.VolumeSettings
		return a
	})
	if err != nil {
		return err
	}
	filled := m.volumesOf(name)[to.Volume]
	step("Loading the data")
	if err := db.Load(ctx, app.UpgradeDir); err != nil {
		return fmt.Errorf("load the data into %s: %w", to.Image, err)
	}
	if err := m.awaitCopies(ctx, filled, copies, step); err != nil {
		return err
	}

	s.Change = c.filled()
	return m.save(name, s.withCurrent(to))
}

// settle ends the change of a locked service, if there is one: the app serves the record's current version, or else
// the one that the scheduler has gone back to.
func (m *Manager) settle(ctx context.Context, name string, step func(string)) error {
	s, err := m.load(name)
	if err := cmp.Or(err, ctx.Err()); err != nil || s.Change == nil {
		return err
	}

	if s.Change.From == "" {
		return m.abandon(ctx, s)
	}

	current := s.Versions[0]
	if m.volumesOf(name)[current.Volume].ID == "" { // the server would start on an empty one, and its dump would be deleted
		return app.Conflict("volume %s no longer exists, so the database's other volumes are left as they are", current.Key(name))
	}
	if err := m.save(name, s.record); err != nil { // a rollback may have decided it; see record.decided
		return err
	}
	if err := m.handOver(name, s.Change.From, current.Volume); err != nil {
		return err
	}
	step("Starting " + current.Image + " for its clients")
	_, failure := m.start(ctx, name, func(a app.App) app.App { return serving(s.template, a, current, s.Change) })

	now, err := m.cfg.Scheduler.Status(name)
	mayGoBack := now.App.Rollout != nil && !now.App.Rollout.Ended() && now.App.DesiredInstances() > 0
	isIdle := s.Change.Usual != nil && !slices.Equal(now.App.Command, s.Change.Usual.Command)
	if err != nil || ctx.Err() != nil || mayGoBack || isIdle || now.App.IsUpgrading() {
		busy := errBusy(name)
		return cmp.Or(err, failure, busy)
	}

	var scratch []string
	for volume, v := range m.volumesOf(name) {
		if slices.Contains(s.Change.Scratch, volume) {
			scratch = append(scratch, v.ID)
		}
	}
	mounted := volumeAt(now.App, s.template.DataPath)
	if err := m.handOver(name, current.Volume, mounted); err != nil {
		return err
	}
	if err := m.cfg.Scheduler.Volumes().RemoveUnmounted(ctx, scratch); err != nil {
		return err
	}

	s.Change = nil
	if errors.Is(failure, errStopped) {
		failure = nil
	}
	return cmp.Or(m.save(name, s.following(s.template, now.App)), failure)
}

func (m *Manager) handOver(name, from, to string) error {
	return m.cfg.Scheduler.Volumes().HandOverProtection(app.VolumeKey{App: name, Name: from}, app.VolumeKey{App: name, Name: to})
}

var errStopped = errors.New("the database was stopped")

// start updates the app of a service, and waits until its rollout has succeeded.
func (m *Manager) start(ctx context.Context, name string, edit func(app.App) app.App) (*database.Server, error) {
	s, err := m.load(name)
	if err != nil {
		return nil, err
	}
	a, err := m.cfg.Scheduler.Update(ctx, edit(s.status.App), app.RolloutOptions{Strategy: app.Recreate})
	if err != nil {
		return nil, err
	}
	return m.awaitServer(ctx, s.template, a)
}

// awaitServer waits until the revision of a is ready.
func (m *Manager) awaitServer(ctx context.Context, t *database.Template, a app.App) (*database.Server, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startLimit, fmt.Errorf("%s wasn't ready after %v", a.Image, startLimit))
	defer cancel()

	var ready *app.Instance
	judge := func(_ string, now app.Status) (isDone bool, err error) {
		ready, err = readyInstance(now, a)
		return ready != nil, err
	}
	if err := rollout.Await(ctx, m.cfg.Scheduler, judge, a.Name); err != nil {
		return nil, err
	}

	return m.serverIn(a, t, *ready), nil
}

// readyInstance returns the instance that runs the revision of a, nil if that takes longer, or why there won't be one.
func readyInstance(now app.Status, a app.App) (*app.Instance, error) {
	r := now.App.Rollout
	switch {
	case r != nil && r.To == a.Revision && r.State == app.RolloutFailed:
		return nil, fmt.Errorf("%s didn't start: %s", a.Image, r.Reason)
	case now.App.Revision != a.Revision:
		return nil, errors.New("the app was changed in the meantime")
	case now.App.DesiredInstances() == 0:
		return nil, errStopped
	case r != nil && !r.Ended(), slices.ContainsFunc(now.Instances, app.Instance.Leaving):
		return nil, nil
	}

	for _, in := range now.Instances {
		switch {
		case !in.IsCurrent(a):
		case in.Ready():
			return &in, nil
		case in.Crashes >= app.CrashLoop, in.Cause == app.CauseDataChanged:
			return nil, fmt.Errorf("%s doesn't start (%s), and 'ltc explain %s' says more", a.Image, in.Reason, a.Name)
		}
	}
	return nil, nil
}

// save stores the versions and the change of a locked service. Its bindings may have changed meanwhile.
func (m *Manager) save(name string, rec record) error {
	return m.records.Change(func(changes map[string]*record) error {
		stored, _ := m.records.Get(name)
		rec.Bindings = stored.Bindings
		changes[name] = &rec
		return nil
	})
}

// adoptChange has the change of a service settled, if it has one.
func (m *Manager) adoptChange(name string) {
	s, err := m.load(name)
	if err != nil || s.Change == nil {
		return
	}

	spec := server.OnDatabase(name)
	if s.Change.Usual != nil {
		spec.Kind = app.OperationRewind
	}
	recovery.Adopt(m.cfg.Operations, spec, goal{Name: name, Volume: cmp.Or(s.Change.To.Volume, s.Versions[0].Volume)})
}

// finishChange is the settler of recovery.
func (m *Manager) finishChange(ctx context.Context, _ app.Operation, g goal) error {
	unlock, err := m.lock(ctx, g.Name)
	if err != nil {
		return operations.Unsettled(err)
	}
	defer unlock()

	ctx = app.WithPrincipal(operations.ForUndo(ctx), app.ProjectPrincipal(app.ProjectOf(g.Name)))
	if err := m.removeTrial(ctx, g.Trial); err != nil {
		return operations.Unsettled(err)
	}
	err = m.settle(ctx, g.Name, operations.FromContext(ctx).SetStep)
	if m.hasChange(g.Name) {
		return operations.Unsettled(fmt.Errorf("%s isn't running again yet, but all its data is kept: %w", g.Name, err))
	}
	if err != nil {
		return err
	}

	s, err := m.load(g.Name)
	if errors.Is(err, app.ErrNotFound) {
		return fmt.Errorf("it was undone, so there is no database %s", g.Name)
	}
	if err != nil {
		return err
	}
	if current := s.Versions[0]; current.Volume != g.Volume {
		return fmt.Errorf("it was undone, so %s runs %s on its unchanged data", g.Name, current.Image)
	}
	return m.confirmChange(ctx, g.Name, operations.FromContext(ctx).SetStep)
}
