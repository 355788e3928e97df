package scheduler

import (
	"reflect"
	"slices"

	"lattice/app"
)

// withAppsRecorded returns c with the projects whose app.Project.Directories or RemovedApps change with its apps.
func (s *Scheduler) withAppsRecorded(c app.StoreChange) app.StoreChange {
	if len(c.PutApps)+len(c.DeleteApps) == 0 {
		return c
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	record := func(before, after app.App, change func(app.Project) app.Project) {
		p := s.project(app.ProjectOf(after.Name))
		same := func(o app.Project) bool { return o.Name == p.Name }
		if i := slices.IndexFunc(c.PutProjects, same); i >= 0 {
			p = c.PutProjects[i]
		}

		next := change(p)
		next.Directories = app.RecordDirectories(p.Directories, &before, &after)
		if !slices.Equal(next.Directories, p.Directories) || !reflect.DeepEqual(next.RemovedApps, p.RemovedApps) {
			c.PutProjects = append(slices.DeleteFunc(slices.Clone(c.PutProjects), same), next)
		}
	}

	// The directories of a removed app are recorded, too, because newer records may have pushed its own out.
	for _, name := range c.DeleteApps {
		a := s.apps[name]
		record(a, a, func(p app.Project) app.Project { return p.AfterRemovalOf(a, s.volumes.HasKey) })
	}
	for _, a := range c.PutApps {
		record(s.apps[a.Name], a, func(p app.Project) app.Project { return p.AfterCreationOf(a.Name) })
	}
	return c
}
