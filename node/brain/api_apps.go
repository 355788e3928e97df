package brain

import (
	"context"

	"lattice/api"
	"lattice/app"
	"lattice/app/buildpacks"
	"lattice/leader/images"
	"lattice/scheduler"
)

// appsAPI implements api.Apps. It adds URLs, pinned images and logins to the
// scheduler's apps.
type appsAPI struct {
	*scheduler.Scheduler
	l *leader
}

func (s appsAPI) Status(name string) (app.Status, error) { return s.StatusIn(nil, name) }

func (s appsAPI) StatusIn(buffer []app.Instance, name string) (app.Status, error) {
	st, err := s.Scheduler.StatusIn(buffer, name)
	if err != nil {
		return st, err
	}
	return s.withAddresses([]app.Status{st})[0], nil
}

func (s appsAPI) Statuses() []app.Status { return s.withAddresses(s.Scheduler.Statuses()) }

func (s appsAPI) ProjectStatuses(project string) []app.Status {
	return s.withAddresses(s.Scheduler.ProjectStatuses(project))
}

func (s appsAPI) StatusesOf(names []string) (found []app.Status, missing []string) {
	found, missing = s.Scheduler.StatusesOf(names)
	return s.withAddresses(found), missing
}

// withAddresses adds the URLs and TCP addresses of apps to sts, which it returns.
func (s appsAPI) withAddresses(sts []app.Status) []app.Status {
	routers := s.l.publicRouters()
	for i := range sts {
		sts[i].URLs = routers.URLs(&sts[i])
		sts[i].PortAddresses = s.l.portAddresses(&sts[i])
	}
	return sts
}

// Create also pins the image to a digest, and deletes the log of a former app
// with the same name.
func (s appsAPI) Create(ctx context.Context, a app.App) (app.App, error) {
	if err := s.l.checkEntry(ctx, a.Name, a); err != nil {
		return a, err
	}
	if err := s.l.checkNFSServers(ctx, a.Name, nil, a.Volumes); err != nil {
		return a, err
	}

	a, err := s.l.databases.WithReferenced(app.App{}, s.l.databases.WithBindings(a))
	if err != nil {
		return a, err
	}
	if err := s.l.databases.CheckBindings(a); err != nil {
		return a, err
	}

	a, undo, err := s.l.images.Pin(ctx, images.OwnerApp+a.Name, s.l.images.WithFollowedTag(a))
	if err != nil {
		return a, err
	}
	if a, err = s.l.images.WithConfig(ctx, a); err == nil {
		a, err = s.l.createApp(ctx, a)
	}
	if err != nil {
		undo()
	}
	return a, err
}

// Update resolves the image again if the image has changed, if pull is set, if a.Digest is where the tag has moved to,
// or if the request has a registry login.
func (s appsAPI) Update(ctx context.Context, a app.App, o app.RolloutOptions, pull bool) (_ app.App, err error) {
	if err := s.l.checkEntry(ctx, a.Name, a); err != nil {
		return a, err
	}

	now, err := s.Scheduler.Status(a.Name)
	if err != nil {
		return a, err
	}
	if err := s.l.checkNFSServers(ctx, a.Name, now.App.Volumes, a.Volumes); err != nil {
		return a, err
	}
	if a, err = s.l.databases.WithReferenced(now.App, a); err != nil {
		return a, err
	}
	if pull && a.IsFromCompose() {
		if _, err := s.l.images.Pull(ctx, api.PullRequest{TagName: api.TagName{Project: app.ProjectOf(a.Name), Name: a.Image}}); err != nil {
			return a, err
		}
	}

	same := a.Image == now.App.Image
	pull = pull || s.l.images.HasMovedTo(ctx, now.App, a.Digest)
	a.Digest = ""

	if pull || !same || app.PullCredentialsFromContext(ctx).Username != "" {
		var undo func()
		if a, undo, err = s.l.images.Pin(ctx, images.OwnerApp+a.Name, a); err != nil {
			return a, err
		}
		defer func() {
			if err != nil {
				undo()
			}
		}()

		if same && !pull {
			a.Digest = now.App.Digest
		} else {
			a, err = s.l.images.WithConfig(ctx, a)
		}
	} else {
		err = s.l.images.UseFiles(ctx, app.ProjectOf(a.Name), a)
	}
	if err != nil {
		return a, err
	}
	if err := s.l.databases.CheckUpdate(ctx, now.App, a); err != nil {
		return a, err
	}
	return s.Scheduler.Update(ctx, a, o)
}

// DryRunCreate also considers the platforms of the image.
func (s appsAPI) DryRunCreate(ctx context.Context, a app.App) (app.DryRun, error) {
	if err := s.l.checkEntry(ctx, a.Name, a); err != nil {
		return app.DryRun{}, err
	}
	return s.Scheduler.DryRunCreate(ctx, s.l.images.WithPlatforms(ctx, a))
}

// DryRunUpdate also considers the platforms of a new image.
func (s appsAPI) DryRunUpdate(ctx context.Context, a app.App, o app.RolloutOptions) (app.DryRun, error) {
	if err := s.l.checkEntry(ctx, a.Name, a); err != nil {
		return app.DryRun{}, err
	}

	now, err := s.Scheduler.Status(a.Name)
	if a.Image != now.App.Image || !s.l.images.HasMovedTo(ctx, now.App, a.Digest) {
		a.Digest = ""
	}
	if err == nil && (a.Image != now.App.Image || a.Digest != "") {
		a = s.l.images.WithPlatforms(ctx, a)
	}
	return s.Scheduler.DryRunUpdate(ctx, a, o)
}

// Remove also deletes the app's registry logins, and leaves its bindings with its databases.
func (s appsAPI) Remove(ctx context.Context, name string, volumes bool) error {
	now, _ := s.Scheduler.Status(name) // the removal reports that there is none
	if now.App.Image != "" {
		if err := s.l.databases.Remember(now.App, ""); err != nil {
			return err
		}
	}

	remove := s.Scheduler.Remove
	if now.App.IsDatabase() {
		if app.PrincipalFromContext(ctx).Deploy != nil {
			return app.Forbidden("a deploy never removes a database: use 'ltc database remove %s'", name)
		}
		remove = s.l.databases.Remove
	}

	err := remove(ctx, name, volumes)
	if err == nil {
		s.l.images.DeleteLogins(images.OwnerApp + name)
	}
	return err
}

// tasksAPI implements server.Tasks. It adds pinned images and logins to the
// scheduler's tasks.
type tasksAPI struct {
	*scheduler.Scheduler
	l *leader
}

// CreateTask also pins the image, and deletes the log of a former app or task
// with the same name.
func (s tasksAPI) CreateTask(ctx context.Context, t app.Task) (app.Task, error) {
	if err := s.l.checkEntry(ctx, t.Name, t.App); err != nil {
		return t, err
	}
	if err := s.l.checkNFSServers(ctx, t.Name, nil, t.App.Volumes); err != nil {
		return t, err
	}

	t.App.Name = t.Name
	bound, err := s.l.databases.WithReferenced(app.App{}, t.App)
	if err != nil {
		return t, err
	}
	t.App = bound

	spec, undo, err := s.pin(ctx, images.OwnerTask+t.Name, t)
	if err != nil {
		return t, err
	}

	t = t.For(app.PrincipalFromContext(ctx))
	t.App = spec
	if t.Build != nil { // its user is waiting
		if err := t.App.CheckPlatform(s.Cells()); err != nil {
			undo()
			return t, err
		}
	}

	s.l.logs.CatchUp() // or the task would inherit the deferred lines of an earlier one with its name
	if t, err = s.Scheduler.CreateTask(ctx, t); err != nil {
		undo()
		return t, err
	}
	if t.State != app.Completed { // otherwise t is the former task; see app.ReplaceChanged
		s.l.logs.Forget(t.Name)
	}
	return t, nil
}

// pin is images.Images.Pin for a task.
func (s tasksAPI) pin(ctx context.Context, owner string, t app.Task) (_ app.App, undo func(), _ error) {
	if t.As != "" { // the scheduler adds the app's image, which is pinned
		return t.App, func() {}, nil
	}
	if t.Build != nil && t.Build.Builder != "" {
		if _, usual := buildpacks.FindBuilder(t.Build.Builder); usual || t.Build.Builder == s.l.cfg.CFBuilder {
			return s.l.images.PinTrusted(ctx, owner, t.App)
		}
	}
	return s.l.images.Pin(ctx, owner, t.App)
}

// CreateSchedule also pins the image, for all tasks of the schedule.
func (s tasksAPI) CreateSchedule(ctx context.Context, x app.Schedule) (app.Schedule, error) {
	if err := s.l.checkEntry(ctx, x.Name, x.Task.App); err != nil {
		return x, err
	}
	if err := s.l.checkNFSServers(ctx, x.Name, nil, x.Task.App.Volumes); err != nil {
		return x, err
	}

	spec, undo, err := s.pin(ctx, images.OwnerSchedule+x.Name, x.Task)
	if err != nil {
		return x, err
	}

	x.Task = x.Task.For(app.PrincipalFromContext(ctx))
	x.Task.App = spec
	if x, err = s.Scheduler.CreateSchedule(ctx, x); err != nil {
		undo()
	}
	return x, err
}

// Schedule also says whether the tag of the image has moved.
func (s tasksAPI) Schedule(name string) (app.Schedule, error) {
	x, err := s.Scheduler.Schedule(name)
	return s.l.images.WithNewerImage(x), err
}

// Schedules also says whether the tags of the images have moved.
func (s tasksAPI) Schedules() []app.Schedule {
	all := s.Scheduler.Schedules()
	for i := range all {
		all[i] = s.l.images.WithNewerImage(all[i])
	}
	return all
}

// RemoveSchedule also deletes the registry logins of the schedule.
func (s tasksAPI) RemoveSchedule(ctx context.Context, name string) error {
	err := s.Scheduler.RemoveSchedule(ctx, name)
	if err == nil {
		s.l.images.DeleteLogins(images.OwnerSchedule + name)
	}
	return err
}
