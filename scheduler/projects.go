package scheduler

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/wire"
)

// Projects returns the projects that have apps or settings, by name and with their usage.
func (s *Scheduler) Projects() []app.Project {
	s.mu.Lock()
	defer s.mu.Unlock()

	all := map[string]app.Project{}
	for name := range s.apps {
		project := app.ProjectOf(name)
		all[project] = s.project(project)
	}

	for name, p := range s.projects {
		if !p.Fork.IsRemoved() && (p.HasSettings() || p.RemembersApps(s.volumes.HasKey)) {
			all[name] = p
		}
	}

	usage := s.quotaUsage(app.StoreChange{}, func(app.Project) bool { return true }, forksCountForParent)
	list := make([]app.Project, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		p := s.withDefaultEgress(all[name])
		p.Usage = usage[name]
		list = append(list, p)
	}
	return list
}

// ProjectsWithSettings returns the names of the projects that have settings, in any order. That includes removed forks.
func (s *Scheduler) ProjectsWithSettings() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.projects)), func(name string) bool { return !s.projects[name].HasSettings() })
}

// Project returns the settings of a project, which need not exist.
func (s *Scheduler) Project(name string) app.Project {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.withDefaultEgress(s.project(name))
}

// withDefaultEgress returns p with the limit that applies to it. The caller holds s.mu.
func (s *Scheduler) withDefaultEgress(p app.Project) app.Project {
	if p.Fork != nil {
		parent := p.Fork.Parent
		p.Egress = fork.Egress(p.Egress, cmp.Or(s.projects[parent].Egress, s.cfg.DefaultEgress(parent)))
	} else if p.Egress == nil {
		p.Egress = s.cfg.DefaultEgress(p.Name)
	}
	return p
}

// addDefaultEgress adds Config.DefaultEgress to the network in the desired state of a cell, for everything that the cell
// should run or is still stopping. The caller holds s.mu.
func (s *Scheduler) addDefaultEgress(cell string, w wire.CellDesiredState) {
	here := map[string]bool{}
	add := func(name string) {
		here[app.ProjectOf(name)] = true
	}
	for _, assignments := range [][]wire.Assignment{w.Assignments, w.Stopped, w.Tasks} {
		for i := range assignments {
			add(assignments[i].App.Name)
		}
	}

	for i := range s.reports[cell].Instances {
		add(s.reports[cell].Instances[i].App)
	}
	for project := range here {
		if w.Network != nil {
			s.addEgress(w.Network, project)
		}
	}
}

// project returns the stored settings of a project. The caller holds s.mu.
func (s *Scheduler) project(name string) app.Project {
	p := s.projects[name]
	p.Name = name
	return p
}

// ChangeProject stores the settings that change returns for a project, which need not have apps. change must not modify
// anything that the argument refers to. The error is app.ErrInvalid if the settings are not valid.
func (s *Scheduler) ChangeProject(_ context.Context, name string, change func(app.Project) app.Project) (app.Project, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	p, err := s.changedProject(name, change)
	if err != nil {
		return app.Project{}, err
	}
	defer s.planRequested.Notify() // a quota may have held global apps back
	err = s.commit(app.StoreChange{PutProjects: []app.Project{p}})
	return s.Project(name), err
}

// DryRunChangeProject returns the deleted data that would go for good after ChangeProject.
func (s *Scheduler) DryRunChangeProject(name string, change func(app.Project) app.Project) ([]app.KeptData, error) {
	p, err := s.changedProject(name, change)
	if err != nil {
		return nil, err
	}
	return s.Volumes().GivingWayTo(p), nil
}

func (s *Scheduler) changedProject(name string, change func(app.Project) app.Project) (app.Project, error) {
	s.mu.Lock()
	p := s.project(name)
	s.mu.Unlock()

	p, err := s.withVolumeLimit(change(p))
	return p, cmp.Or(p.Validate(), err)
}
