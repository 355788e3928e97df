package scheduler

import (
	"slices"

	"lattice/app"
)

// withDirectoriesRecorded returns c with the projects whose app.Project.Directories change with its apps and volumes.
func (s *Scheduler) withDirectoriesRecorded(c app.StoreChange) app.StoreChange {
	if len(c.PutApps)+len(c.DeleteApps)+len(c.PutVolumes) == 0 {
		return c
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	change := func(project string, next func([]app.DirectoryUse) []app.DirectoryUse) {
		p := s.project(project)
		same := func(o app.Project) bool { return o.Name == p.Name }
		if i := slices.IndexFunc(c.PutProjects, same); i >= 0 {
			p = c.PutProjects[i]
		}

		if records := next(p.Directories); !slices.Equal(records, p.Directories) {
			p.Directories = records
			c.PutProjects = append(slices.DeleteFunc(slices.Clone(c.PutProjects), same), p)
		}
	}
	record := func(before, after app.App) {
		change(app.ProjectOf(after.Name), func(records []app.DirectoryUse) []app.DirectoryUse {
			return app.RecordDirectories(records, &before, &after)
		})
	}

	for _, name := range c.DeleteApps { // an app may have no records yet
		record(s.apps[name], s.apps[name])
	}
	for _, a := range c.PutApps {
		record(s.apps[a.Name], a)
	}

	for _, v := range c.PutVolumes {
		if !v.Converting.Moved || s.volumes.IsRemoving(v.ID) {
			continue
		}
		for _, project := range []string{v.Project, app.DefaultProject} { // see app.App.DirectorySet
			change(project, func(records []app.DirectoryUse) []app.DirectoryUse { return app.RecordMove(records, project, v) })
		}
	}
	return c
}
