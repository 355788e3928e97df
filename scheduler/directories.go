package scheduler

import (
	"slices"

	"lattice/app"
)

// withDirectoriesRecorded returns c with the projects whose app.Project.Directories change with its apps.
func (s *Scheduler) withDirectoriesRecorded(c app.StoreChange) app.StoreChange {
	if len(c.PutApps)+len(c.DeleteApps) == 0 {
		return c
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	record := func(before, after app.App) {
		p := s.project(app.ProjectOf(after.Name))
		same := func(o app.Project) bool { return o.Name == p.Name }
		if i := slices.IndexFunc(c.PutProjects, same); i >= 0 {
			p = c.PutProjects[i]
		}

		if records := app.RecordDirectories(p.Directories, &before, &after); !slices.Equal(records, p.Directories) {
			p.Directories = records
			c.PutProjects = append(slices.DeleteFunc(slices.Clone(c.PutProjects), same), p)
		}
	}

	for _, name := range c.DeleteApps { // an app may have no records yet
		record(s.apps[name], s.apps[name])
	}
	for _, a := range c.PutApps {
		record(s.apps[a.Name], a)
	}
	return c
}
