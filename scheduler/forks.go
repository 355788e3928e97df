package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"lattice/app"
	"lattice/app/fork"
)

// Forks returns the projects that are forks, sorted by name.
func (s *Scheduler) Forks() []app.Project { return s.forks(false) }

// RemovedForks is Forks for those that only reserve their names.
func (s *Scheduler) RemovedForks() []app.Project { return s.forks(true) }

func (s *Scheduler) forks(removed bool) (all []app.Project) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range s.projects {
		if p.Fork != nil && p.Fork.IsRemoved() == removed {
			all = append(all, s.withDefaultEgress(p))
		}
	}
	slices.SortFunc(all, func(a, b app.Project) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// AddFork stores the project of a new fork. The error is app.ErrExists if anything is in that project, or refers to it: removing the
// fork would delete that, too. It is app.ErrQuota if the parent has no room for the apps that the fork will get.
func (s *Scheduler) AddFork(p app.Project, apps []app.App) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	isInFork := func(name string) bool { return app.ProjectOf(name) == p.Name }
	isTaken := slices.ContainsFunc(s.volumeController.List(), func(v app.VolumeStatus) bool { return isInFork(v.Owner()) }) ||
		len(s.Secrets(p.Name)) > 0 ||
		slices.ContainsFunc(s.LogDrains(), func(d app.StoredLogDrain) bool { return isInFork(d.Name) }) ||
		slices.ContainsFunc(s.Schedules(), func(x app.Schedule) bool { return isInFork(x.Name) }) ||
		s.HasContainers(p.Name)

	siblings := 0
	s.mu.Lock()
	for _, other := range s.projects {
		if other.Fork.IsRemoved() {
			continue
		}
		isTaken = isTaken || other.Name == p.Name || other.QuotaOwner() == p.Name
		if other.Fork != nil && other.Fork.Parent == p.Fork.Parent {
			siblings++
		}
	}
	for _, a := range s.apps {
		isTaken = isTaken || fork.CheckOutsider(p, &a) != nil
	}

	apps = slices.Clone(apps)
	for i := range apps {
		apps[i].MemoryMB = cmp.Or(apps[i].MemoryMB, s.project(p.Fork.Parent).DefaultLimitMB())
	}
	overQuota := s.checkQuotas(app.StoreChange{PutProjects: []app.Project{p}, PutApps: apps})
	s.mu.Unlock()

	switch {
	case isTaken:
		return fmt.Errorf("the project %s %w: choose another name for the fork", p.Name, app.ErrExists)
	case siblings >= app.MaxForks:
		return app.WithRemedies(app.Conflict("%s has %d forks, which is the limit, so one has to be removed first", p.Fork.Parent, siblings),
			app.NewRemedy("shows them", "fork", "list"))
	}
	if err := cmp.Or(p.Validate(), overQuota); err != nil {
		return err
	}
	return s.commit(app.StoreChange{PutProjects: []app.Project{p}})
}

// AppNames returns the sorted unique names of a project's apps.
func (s *Scheduler) AppNames(project string) (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for name := range s.apps {
		if app.ProjectOf(name) == project {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ForkAppNames returns AppNames for all forks, by fork, in one pass over the apps.
func (s *Scheduler) ForkAppNames() map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()

	byFork := map[string][]string{}
	for name := range s.apps {
		if s.forkParent(name) != "" {
			project := app.ProjectOf(name)
			byFork[project] = append(byFork[project], name)
		}
	}
	for _, names := range byFork {
		slices.Sort(names)
	}
	return byFork
}

// HasContainers reports whether a project has an app or a task, or a cell still reports a container of one.
func (s *Scheduler) HasContainers(project string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	names := slices.Collect(maps.Keys(s.apps))
	names = slices.AppendSeq(names, maps.Keys(s.tasks.byName))
	names = slices.AppendSeq(names, maps.Keys(s.index.reportedByApp))
	return slices.ContainsFunc(names, func(name string) bool { return app.ProjectOf(name) == project })
}

// ReplaceForkApps removes all apps of a fork, and creates the given ones as stopped apps. Their images must be pinned. Unlike
// after Remove, anonymous volumes pass to the new apps. After an error, some of the apps are missing.
func (s *Scheduler) ReplaceForkApps(ctx context.Context, project string, apps []app.App) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	if s.Project(project).Fork == nil {
		return fmt.Errorf("fork %q %w", project, app.ErrNotFound)
	}
	for _, name := range s.AppNames(project) {
		if err := s.remove(ctx, name, func(app.VolumeKey) bool { return false }); err != nil {
			return err
		}
	}

	for _, wanted := range apps {
		if err := s.createForkApp(ctx, wanted); err != nil {
			return fmt.Errorf("create %s: %w", wanted.Name, err)
		}
	}
	return nil
}

// createForkApp stores a stopped app for ReplaceForkApps.
func (s *Scheduler) createForkApp(ctx context.Context, wanted app.App) error {
	a, c, err := s.newApp(ctx, wanted)
	if err != nil {
		return err
	}

	a.Stopped = true
	a.TakeoverSnapshot = "" // it would keep data from before the scrub
	if err := s.checkSecrets(&a); err != nil {
		return err
	}

	c.PutRevisions[0].App = a
	_, err = s.commitApp(a, c)
	return err
}

// checkForks returns an error if c breaks the rules of package fork. The caller holds s.mu.
func (s *Scheduler) checkForks(c app.StoreChange) error {
	for _, p := range c.PutProjects {
		if err := fork.CheckSettings(s.projects[p.Name], p, s.withDefaultEgress(s.project(p.QuotaOwner()))); err != nil {
			return err
		}
	}
	for i := range c.PutApps {
		if err := s.checkForkApp(&c.PutApps[i]); err != nil {
			return err
		}
	}
	for i := range c.PutTasks {
		if err := s.checkForkTask(&c.PutTasks[i]); err != nil {
			return err
		}
	}

	for _, x := range c.PutSchedules {
		x.Task.App.Name = x.Name
		if err := s.refuseInFork(x.Name, "schedules"); err != nil {
			return err
		}
		if err := s.checkForkApp(&x.Task.App); err != nil {
			return err
		}
	}
	for _, d := range c.PutLogDrains {
		if err := s.refuseInFork(d.Name, "log drains"); err != nil {
			return err
		}
	}
	return nil
}

func (s *Scheduler) checkForkTask(t *app.Task) error {
	if t.CallbackURL != "" {
		if err := s.refuseInFork(t.Name, "callbacks"); err != nil {
			return err
		}
		return s.checkForkApp(&t.App)
	}
	return s.checkForkApp(&t.App)
}

func (s *Scheduler) checkForkApp(a *app.App) error {
	err := fork.Check(s.projects[app.ProjectOf(a.Name)], *a)
	if err != nil || len(a.Clients)+len(a.Networks)+len(a.Volumes) == 0 {
		return err
	}

	for name := range s.projects {
		if s.projects[name].Fork == nil {
			continue
		}
		if err := fork.CheckOutsider(s.projects[name], a); err != nil {
			return err
		}
	}
	return nil
}

func (s *Scheduler) refuseInFork(name, what string) error {
	if p := s.projects[app.ProjectOf(name)]; p.Fork != nil {
		return fork.Refusal(p, what)
	}
	return nil
}

// forkAuth returns app.Fork.BasicAuth for an app, or nil. The caller holds s.mu.
func (s *Scheduler) forkAuth(name string) []string {
	if f := s.projects[app.ProjectOf(name)].Fork; f != nil {
		return f.BasicAuth
	}
	return nil
}

// forkKey returns app.Status.ForkKey for an app. The caller holds s.mu.
func (s *Scheduler) forkKey(name string) string {
	if len(s.forkAuth(name)) == 0 {
		return ""
	}
	return s.cfg.ForkKey
}

// applyFork tells those who depend on a project's fork about a change. The caller holds s.mu.
func (s *Scheduler) applyFork(before, p app.Project) {
	s.cfg.Forks.Update(p)
	if before.Fork == nil || p.Fork == nil || reflect.DeepEqual(before.Fork.BasicAuth, p.Fork.BasicAuth) {
		return
	}
	for name := range s.apps {
		if app.ProjectOf(name) == p.Name {
			s.markAppChanged(name)
		}
	}
}
