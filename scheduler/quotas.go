package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/scheduler/placement"
)

// admit returns an error if c would take a project beyond a quota or another of its limits. The answer
// stays true while the caller holds s.writeMu.
func (s *Scheduler) admit(c app.StoreChange) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkForks(c); err != nil {
		return err
	}
	if err := s.records.check(c, s.limitGroup); err != nil {
		return err
	}
	if err := s.volumes.CheckSettings(c); err != nil {
		return err
	}
	if err := s.volumes.CheckMounts(c); err != nil {
		return err
	}
	if err := s.checkQuotas(c); err != nil {
		return err
	}
	return s.checkInstanceLimit(c)
}

// checkQuotas returns an app.ErrQuota if c needs more than a quota allows. The caller holds s.mu.
func (s *Scheduler) checkQuotas(c app.StoreChange) error {
	if len(c.PutApps)+len(c.PutTasks)+len(c.PutVolumes)+len(c.PutProjects) == 0 && c.PutVolumeSettings == nil {
		return nil
	}
	limited := s.projectsWithQuota()
	if len(limited) == 0 {
		return nil
	}

	forks := s.forkCountingFor(c)
	err := app.CheckQuotas(limited, s.quotaUsage(app.StoreChange{}, app.Project.HasQuota, forks), s.quotaUsage(c, app.Project.HasQuota, forks))
	if err != nil && forks == forksCountForParent {
		return fmt.Errorf("%w; its forks count, too, and 'ltc fork list' shows them", err)
	}
	return err
}

// projectsWithQuota returns the projects that have a quota, by name. The caller holds s.mu.
func (s *Scheduler) projectsWithQuota() []app.Project {
	limited := slices.DeleteFunc(slices.Collect(maps.Values(s.projects)), func(p app.Project) bool { return !p.HasQuota() })
	slices.SortFunc(limited, func(a, b app.Project) int { return strings.Compare(a.Name, b.Name) })
	return limited
}

// headroom returns what plans may add to the projects that have a quota. tasks and attempts are the results of
// taskInput. The caller holds s.mu.
func (s *Scheduler) headroom(tasks []placement.Task, attempts map[string]bool) []app.Headroom {
	limited := s.projectsWithQuota()
	if len(limited) == 0 {
		return nil
	}

	asked := app.NewQuotaCounter(s.projects)
	held := map[string]app.QuotaUsage{}
	hold := func(p app.Project, memoryMB int) {
		u := held[p.Name]
		u.MemoryMB = u.MemoryMB + cmp.Or(memoryMB, p.DefaultLimitMB())
		u.Instances = u.Instances + 1
		held[p.Name] = u
	}

	for name := range s.apps {
		if project := s.projectOf(name); project.HasQuota() {
			a := s.apps[name]
			asked.AddApp(&a, s.fallbackOf(&a), nil)
			for p := range s.placementsOf(name) {
				if spec := s.specs[app.RevisionKey{App: name, Number: p.Revision}]; spec != nil && p.Ended == nil &&
					// A Compose service's placement stays until the replacement has a cell.
					!(a.Compose && s.cellUnavailable(p.Cell)) {
					hold(project, spec.MemoryMB)
				}
			}
		}
	}

	for _, t := range tasks {
		if project := s.projectOf(t.Name); project.HasQuota() {
			asked.AddTask(new(s.tasks.byName[t.Name]))
			if t.Cell != "" {
				hold(project, t.App.MemoryMB)
			}
		}
	}

	for name, reported := range s.index.reportedByApp {
		if project := s.projectOf(name); project.HasQuota() {
			for _, in := range reported {
				if s.isStopping(in, attempts) && !in.Stray {
					hold(project, in.MemoryMB)
				}
			}
		}
	}

	rooms := app.Headrooms(limited, asked.Usage(), held)
	for i, room := range rooms {
		for _, p := range s.projects {
			if p.Fork != nil && slices.Contains(room.Projects, p.Fork.Parent) {
				rooms[i].Projects = append(slices.Clip(rooms[i].Projects), p.Name)
			}
		}
	}
	return rooms
}

// headroomOf returns what the quotas of an app's project leave, for starts that no plan makes. The caller holds s.mu.
func (s *Scheduler) headroomOf(name string) app.Headroom {
	least := app.Headroom{MemoryMB: math.MaxInt, Instances: math.MaxInt}
	for _, room := range s.headroom(s.taskInput(time.Now())) {
		if slices.Contains(room.Projects, app.ProjectOf(name)) {
			least.MemoryMB = min(least.MemoryMB, room.MemoryMB)
			least.Instances = min(least.Instances, room.Instances)
		}
	}
	return least
}

// projectOf returns the project whose quota applies to an app, task or schedule. The caller holds s.mu.
func (s *Scheduler) projectOf(name string) app.Project {
	return s.project(s.project(app.ProjectOf(name)).QuotaOwner())
}

// quotaUsage returns the usage of projects after c, by name. The result is complete only for the wanted projects. The
// caller holds s.mu.
func (s *Scheduler) quotaUsage(c app.StoreChange, wanted func(app.Project) bool, forks forkCounting) map[string]app.QuotaUsage {
	projects := maps.Clone(s.projects)
	for _, p := range c.PutProjects { // a change of the quota is never refused, unlike a change of the volume settings
		before := s.project(p.Name)
		if reflect.DeepEqual(before.Quota, p.Quota) {
			before.VolumeSettings = p.VolumeSettings
		}
		before.Fork = p.Fork
		projects[p.Name] = before
	}

	counter := app.NewQuotaCounter(projects)
	counter.ForksApart = forks == forksCountApart
	counter.ClusterSettings = s.volumes.ClusterSettingsAfter(c)
	for name, a := range afterChange(s.apps, c.PutApps, func(a *app.App) string { return a.Name }, c.DeleteApps) {
		from := s.fallbackOf(&a)
		isInFork := projects[app.ProjectOf(name)].Fork != nil
		if isInFork || wanted(s.projectOf(name)) || len(a.Volumes) > 0 || from != nil { // shared volumes may be another project's
			counter.AddApp(&a, from, s.placedMemory(name, c.DeletePlacements))
		}
	}

	active := make(map[string]app.Task, len(s.tasks.active))
	for name := range s.tasks.active {
		active[name] = s.tasks.byName[name]
	}

	for _, t := range afterChange(active, c.PutTasks, func(t *app.Task) string { return t.Name }, c.DeleteTasks) {
		counter.AddTask(&t)
	}

	s.volumes.Count(counter, c)
	return counter.Usage()
}

// afterChange yields the entries that all would have after some were put and others deleted.
func afterChange[T any](all map[string]T, put []T, key func(*T) string, deleted []string) func(func(string, T) bool) {
	return func(yield func(string, T) bool) {
		changed := map[string]bool{}
		for _, k := range deleted {
			changed[k] = true
		}

		for i := range put {
			changed[key(&put[i])] = true
			if !yield(key(&put[i]), put[i]) {
				return
			}
		}

		for k, v := range all {
			if !changed[k] && !yield(k, v) {
				return
			}
		}
	}
}

// fallbackOf returns the revision to which the rollout of a can return, or nil. The caller holds s.mu.
func (s *Scheduler) fallbackOf(a *app.App) *app.App {
	if r := a.Rollout; r != nil && !r.Ended() {
		return s.specs[app.RevisionKey{App: a.Name, Number: r.From}]
	}
	return nil
}

// placedMemory returns the highest memory limit at each index of an app, in MiB, without the
// placements that are on their way out. The caller holds s.mu.
func (s *Scheduler) placedMemory(name string, deleted []string) map[int]int {
	byIndex := map[int]int{}
	for p := range s.placementsOf(name) {
		spec := s.specs[app.RevisionKey{App: name, Number: p.Revision}]
		if _, draining := s.draining[p.ID]; spec != nil && !draining && p.Ended == nil && !slices.Contains(deleted, p.ID) {
			byIndex[p.Index] = max(byIndex[p.Index], spec.MemoryMB)
		}
	}
	return byIndex
}

// memoryLimit returns the limit of an app or task in MiB, falling back to the project's default.
func (s *Scheduler) memoryLimit(a *app.App) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(a.MemoryMB, s.projectOf(a.Name).DefaultLimitMB())
}

// fitToQuota completes the change of an app from before to a, in a project with a quota. An app that is
// older than a memory quota gets the default limit as soon as it gets new containers. The caller holds
// s.writeMu.
func (s *Scheduler) fitToQuota(before, a app.App, c app.StoreChange) (app.App, app.StoreChange, error) {
	a = s.withGlobalInstances(before, a)
	limit := s.memoryLimit(&app.App{Name: a.Name})
	if limit == 0 {
		return a, c, nil
	}

	var err error
	switch grows := a.DesiredInstances() > before.DesiredInstances(); {
	case a.MemoryMB > 0:
	case len(c.PutRevisions) > 0:
		a.MemoryMB = limit
		c.PutRevisions[0].App.MemoryMB = limit
	case grows || a.Revision != before.Revision:
		a.MemoryMB = limit
		a, c, err = s.newRevision(before, a, app.RolloutOptions{}, "quota")
	}
	return s.withSafeFallback(before, a), c, err
}

// withSafeFallback keeps a failure of a's rollout from multiplying a revision that needs more memory. Otherwise the
// quota would have to count that, and refuse to turn few large instances into many small instances.
func (s *Scheduler) withSafeFallback(before, a app.App) app.App {
	s.mu.Lock()
	defer s.mu.Unlock()

	from := s.fallbackOf(&a)
	if from == nil || (from.MemoryMB != 0 && from.MemoryMB <= a.MemoryMB) {
		return a
	}

	r := *a.Rollout
	had := before.DesiredInstances()
	if old := before.Rollout; old != nil && !old.Ended() {
		had = old.InstancesAfterFailure(had)
	}

	switch {
	case a.DesiredInstances() <= had, r.Strategy == app.Canary: // a canary starts further instances at the old revision anyway
	case had == 0: // there's nothing to replace, or to return to
		r.State = app.RolloutDone
		r.EndedAt = time.Now().UTC()
	default:
		r.FromInstances = had
	}

	a.Rollout = &r
	return a
}

// withVolumeLimit prepares a project that gets a quota for volume sizes: later volumes get a default limit. Existing
// volumes may hold more than that, so any existing volume without a limit is an app.ErrInvalid.
func (s *Scheduler) withVolumeLimit(p app.Project) (app.Project, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if p.Quota.VolumeMB == nil || s.projects[p.Name].Quota.VolumeMB != nil {
		return p, nil
	}
	if n := s.quotaUsage(app.StoreChange{}, func(app.Project) bool { return true }, forksCountForParent)[p.Name].UnlimitedVolumes; n > 0 {
		return p, app.Invalid("the project %s has %s without a size limit, and this quota counts the limits: "+
			"set one first, with 'ltc volume set --project %[1]s --size SIZE'", p.Name, human.Count(n, "volume"))
	}
	if app.ResolveVolumeSettings(p.VolumeSettings, s.volumes.ClusterSettingsAfter(app.StoreChange{})).SizeMB == 0 {
		p.VolumeSettings.SizeMB = new(max(app.MinVolumeMB, min(app.DefaultVolumeMB, *p.Quota.VolumeMB)))
	}
	return p, nil
}
