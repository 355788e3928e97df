package scheduler

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"lattice/app"
)

// Projects returns the projects that have apps or settings, by name and with their usage.
func (s *Scheduler) Projects() []app.Project {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]app.Project{}
	for name := range s.apps {
		_, project := app.SplitName(name)
		all[project] = s.project(project)
	}
	for name, p := range s.projects {
		if !reflect.DeepEqual(p, app.Project{Name: name}) {
			all[name] = p
		}
	}
	usage := s.quotaUsage(app.StoreChange{}, func(app.Project) bool { return true })
	list := make([]app.Project, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		p := all[name]
		p.Usage = usage[name]
		list = append(list, p)
	}
	return list
}

// Project returns the settings of a project, which need not exist.
func (s *Scheduler) Project(name string) app.Project {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.project(name)
}

// project is Project for callers that hold s.mu.
func (s *Scheduler) project(name string) app.Project {
	p := s.projects[name]
	p.Name = name
	return p
}

// ChangeProject stores the settings that change returns for a project, which need not have apps.
// change must not modify what its argument refers to. The error is app.ErrInvalid if the settings
// are not valid.
func (s *Scheduler) ChangeProject(_ context.Context, name string, change func(app.Project) app.Project) (app.Project, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	p := s.project(name)
	s.mu.Unlock()
	p = change(p)
	if err := p.Validate(); err != nil {
		return app.Project{}, err
	}
	defer s.planRequested.Notify() // a quota may have held global apps back
	return p, s.commit(app.StoreChange{PutProjects: []app.Project{p}})
}
