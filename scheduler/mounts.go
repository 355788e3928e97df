package scheduler

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// Mounts returns the settings and specs that decide who reaches the mounted directories of a project. The caller must
// not modify the result.
func (s *Scheduler) Mounts(project string) app.Mounts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mounts(project)
}

// mounts is Mounts for a caller that holds s.mu.
func (s *Scheduler) mounts(project string) app.Mounts {
	m := app.Mounts{Project: s.withDefaultEgress(s.project(project))}
	specs := s.specsInUse(func(name string) bool { return app.ProjectOf(name) == project })
	m.Specs = slices.SortedFunc(specs, func(a, b *app.App) int { return strings.Compare(a.Name, b.Name) })
	return m
}

// ProjectsWithMounts returns the projects that mount a directory by an app.Grant, in order.
func (s *Scheduler) ProjectsWithMounts() []string {
	s.mu.Lock()
	defer s.mu.Unlock()

	projects := map[string]bool{}
	for spec := range s.specsInUse(func(string) bool { return true }) {
		if spec.HasGrants() {
			projects[app.ProjectOf(spec.Name)] = true
		}
	}
	return slices.Sorted(maps.Keys(projects))
}

// specsInUse returns the app.Mounts.Specs with the wanted names. The caller holds s.mu.
func (s *Scheduler) specsInUse(wanted func(name string) bool) iter.Seq[*app.App] {
	all := map[*app.App]bool{}
	for name := range s.apps {
		if !wanted(name) {
			continue
		}
		a := s.apps[name]
		all[&a] = true
		all[s.fallbackOf(&a)] = true
		for p := range s.placementsOf(name) {
			all[s.specs[app.RevisionKey{App: name, Number: p.Revision}]] = true
		}
	}

	addTask := func(name string, t app.Task) {
		if wanted(name) {
			spec := t.App
			spec.Name = name
			all[&spec] = true
		}
	}
	for name := range s.tasks.active {
		addTask(name, s.tasks.byName[name])
	}
	for name, schedule := range s.tasks.schedules {
		addTask(name, schedule.Task)
	}

	delete(all, nil)
	return maps.Keys(all)
}
