package scheduler

import (
	"context"
	"fmt"
	"time"

	"lattice/app"
	"lattice/scheduler/volumes"
)

// maxRevisions is how many revisions of an app are kept, in addition to the revisions in use.
const maxRevisions = 10

// Create adds an app and returns the stored version. The error is app.ErrExists if the name is taken, unless by an app
// that has never run properly; such an app is replaced. a must be valid.
func (s *Scheduler) Create(ctx context.Context, a app.App) (app.App, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	if err := s.checkNameFree(a.Name); err != nil && !s.failedToStart(a.Name) {
		return app.App{}, err
	}

	a, c, err := s.newApp(ctx, a)
	if err != nil {
		return app.App{}, err
	}
	if err := s.checkSecrets(&a); err != nil {
		return app.App{}, err
	}
	if a, err = s.commitApp(a, c); err == nil {
		s.emitAppEvent(ctx, app.EventAppCreated, a.Name, "%d instances of %s%s", a.Instances, a.Image, memoryText(a.MemoryMB))
	}
	return a, err
}

// newApp completes a new app and returns the app with the change that adds the first revision. The change also removes
// any app of the same name that has failed to start. The caller holds s.writeMu.
func (s *Scheduler) newApp(ctx context.Context, a app.App) (app.App, app.StoreChange, error) {
	failed, _ := s.findApp(a.Name)
	a.AppStatus = app.AppStatus{
		Revision:         1,
		CreatedAt:        time.Now().UTC(),
		Unproven:         true,
		Address:          failed.Address,
		Stopped:          a.Stopped && a.Compose,
		TakeoverSnapshot: s.takeoverSnapshot(&a),
		ServiceTemplate:  a.ServiceTemplate,
	}
	a.SecretVersions, a.MemoryMB = s.currentSecrets(&a), s.memoryLimit(&a)

	a = a.WithoutDatabaseURL(app.App{})
	a, err := s.withExternalPorts(s.withGlobalInstances(app.App{}, a), app.App{})
	if err != nil {
		return a, app.StoreChange{}, err
	}
	if a, err = s.claimNames(ctx, app.App{}, a); err != nil {
		return a, app.StoreChange{}, err
	}
	if a, err = withFollow(ctx, app.App{}, a); err != nil {
		return a, app.StoreChange{}, err
	}
	if err := s.volumeController.CheckKeepsData(ctx, a); err != nil {
		return a, app.StoreChange{}, err
	}

	c := app.StoreChange{PutRevisions: []app.Revision{{App: a, At: a.CreatedAt, Cause: "create", Commit: app.CommitFromContext(ctx)}}}
	s.mu.Lock()
	defer s.mu.Unlock()

	for p := range s.placementsOf(a.Name) {
		c.DeletePlacements = append(c.DeletePlacements, p.ID)
	}
	for k := range s.revisions {
		if k.App == a.Name && k.Number != a.Revision {
			c.DeleteRevisions = append(c.DeleteRevisions, k)
		}
	}
	return a, c, nil
}

// commitApp writes an app together with c. The caller holds s.writeMu.
func (s *Scheduler) commitApp(a app.App, c app.StoreChange) (app.App, error) {
	if err := a.CheckDatabase(); err != nil {
		return app.App{}, err
	}
	if err := s.checkDataConflicts(&a); err != nil {
		return app.App{}, err
	}
	if err := s.checkConversions(&a); err != nil {
		return app.App{}, err
	}
	c = s.withApp(c, a)
	if err := s.commit(c); err != nil {
		return app.App{}, err
	}
	s.planRequested.Notify()
	return c.PutApps[0], nil
}

// withApp returns c with the writes needed to store an app.
func (s *Scheduler) withApp(c app.StoreChange, a app.App) app.StoreChange {
	s.mu.Lock()
	defer s.mu.Unlock()

	c.PutApps = append([]app.App{a}, c.PutApps...)
	c.PutVolumes = s.volumes.ForApp(c.PutVolumes, a)
	return c
}

func (s *Scheduler) findApp(name string) (app.App, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, ok := s.apps[name]
	return a, ok
}

// changeApp writes the app that update returns, and then calls emit for the events. The
// error is app.ErrNotFound if there is no such app.
func (s *Scheduler) changeApp(
	name string, update func(app.App) (app.App, app.StoreChange, error), emit func(before, after app.App),
) (app.App, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	before, ok := s.findApp(name)
	if !ok {
		return app.App{}, fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}

	a, c, err := update(before)
	if err != nil {
		return app.App{}, err
	}
	if s.needsMorePorts(before, a) {
		if a, err = s.withExternalPorts(a, before); err != nil {
			return app.App{}, err
		}
	}
	if a, c, err = s.fitToQuota(before, a, c); err != nil {
		return app.App{}, err
	}
	if !a.Spec.Equal(before.Spec) {
		if err := s.checkSecrets(&a); err != nil {
			return app.App{}, err
		}
	}
	if a, err = s.commitApp(a, c); err != nil {
		return a, err
	}

	emit(before, a)
	if len(c.PutRevisions) > 0 && c.PutRevisions[0].Cause == "quota" {
		s.emitAppEvent(context.Background(), app.EventAppUpdated, name,
			"it gets a memory limit of %d MiB, because its project has a quota", a.MemoryMB)
	}
	return a, nil
}

// Scale sets the number of instances of an app.
func (s *Scheduler) Scale(ctx context.Context, name string, instances int) (app.App, error) {
	if err := app.ValidateInstances(instances); err != nil {
		return app.App{}, err
	}
	return s.changeApp(name, scaleTo(instances), func(before, after app.App) {
		s.emitAppEvent(ctx, app.EventAppScaled, name, "from %d to %d instances", before.Instances, after.Instances)
	})
}

// SetClient sets whether an app may connect to an app of another project. The error is app.ErrNotFound if there is no
// such app, except that a client being disconnected need not exist.
func (s *Scheduler) SetClient(ctx context.Context, name, client string, connected bool) (app.App, error) {
	return s.changeApp(name, func(a app.App) (app.App, app.StoreChange, error) {
		a.SetClient(client, connected)
		if !connected {
			return a, app.StoreChange{}, nil
		}
		if _, ok := s.findApp(client); !ok {
			return a, app.StoreChange{}, fmt.Errorf("app %q %w", client, app.ErrNotFound)
		}
		return a, app.StoreChange{}, a.Validate()
	}, func(_, after app.App) {
		if connected {
			s.emitAppEvent(ctx, app.EventAppUpdated, name, "%s can connect to it", client)
		} else {
			s.emitAppEvent(ctx, app.EventAppUpdated, name, "%s can no longer connect to it", client)
		}
	})
}

// scaleTo returns the update for changeApp that sets the number of instances.
func scaleTo(instances int) func(app.App) (app.App, app.StoreChange, error) {
	return func(a app.App) (app.App, app.StoreChange, error) {
		if a.Global {
			return a, app.StoreChange{}, app.Invalid("app %q runs one instance on each cell, so it can't be scaled: "+
				"'ltc stop %s' stops it, and 'ltc update %s --global=false' lets you choose the number",
				a.Name, a.Name, a.Name)
		}
		a.Instances = instances
		return a, app.StoreChange{}, nil
	}
}

// SetStopped stops or starts all instances of an app. A Compose service keeps its containers.
func (s *Scheduler) SetStopped(ctx context.Context, name string, stopped bool) (app.App, error) {
	if a, _ := s.findApp(name); a.Compose {
		return s.Order(ctx, name, app.Order{Action: map[bool]app.OrderAction{true: app.OrderStop, false: app.OrderStart}[stopped]})
	}

	return s.changeApp(name, func(a app.App) (app.App, app.StoreChange, error) {
		a.Stopped = stopped
		return a, app.StoreChange{}, nil
	}, func(_, after app.App) {
		if stopped {
			s.emitAppEvent(ctx, app.EventAppStopped, name, "its instances stop")
		} else {
			s.emitAppEvent(ctx, app.EventAppStarted, name, "%d instances start", after.Instances)
		}
	})
}

// Remove deletes an app, and its named volumes if volumes is set. The instances stop after Remove has returned. The
// app's additional processes are deleted, too, but never their volumes. The error is app.ErrNotFound if there is no
// such app.
func (s *Scheduler) Remove(ctx context.Context, name string, withVolumes bool) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	for _, process := range s.processesOf(name) {
		if err := s.remove(ctx, process, nil); err != nil {
			return err
		}
	}

	if withVolumes {
		return s.remove(ctx, name, func(app.VolumeKey) bool { return true })
	}
	return s.remove(ctx, name, nil)
}

// processesOf returns the names of the apps whose ProcessOf is an existing app.
func (s *Scheduler) processesOf(name string) (found []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if _, ok := s.apps[name]; !ok {
		return nil
	}
	for other := range s.apps {
		if s.apps[other].ProcessOf == name {
			found = append(found, other)
		}
	}
	return found
}

// remove is Remove for one app, and deletes the volumes that are chosen; nil keeps all. The caller holds s.writeMu.
func (s *Scheduler) remove(ctx context.Context, name string, chosen func(app.VolumeKey) bool) error {
	if _, ok := s.findApp(name); !ok {
		return fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}

	c := app.StoreChange{DeleteApps: []string{name}}
	var dropped []app.Event // for 'compose events'
	s.mu.Lock()
	for p := range s.placementsOf(name) {
		c.DeletePlacements = append(c.DeletePlacements, p.ID)
		if s.apps[name].Compose {
			dropped = append(dropped, placementEvent(app.EventInstanceDropped, p))
		}
	}

	for k := range s.revisions {
		if k.App == name {
			c.DeleteRevisions = append(c.DeleteRevisions, k)
		}
	}

	var removed []app.StoredVolume
	c.PutVolumes, removed = s.volumes.ForRemovedApp(name, chosen)
	s.mu.Unlock()

	if err := s.commit(c); err != nil {
		return err
	}

	s.emitAppEvent(ctx, app.EventAppRemoved, name, "its %d instances stop", len(c.DeletePlacements))
	for _, e := range dropped {
		e.Message = "the app was removed"
		s.cfg.EmitEvent(e)
	}

	for _, v := range removed {
		s.cfg.EmitEvent(volumes.RemovedEvent(ctx, v))
	}

	s.planRequested.Notify()
	return nil
}

// memoryText describes a memory limit in MiB for an event.
func memoryText(mb int) string {
	if mb == 0 {
		return ""
	}
	return fmt.Sprintf(" with %d MiB memory each", mb)
}
