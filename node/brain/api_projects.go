package brain

import (
	"lattice/app"
	"lattice/registry"
	"lattice/scheduler"
)

// projectsAPI implements server.Projects.
type projectsAPI struct {
	*scheduler.Scheduler
	registry *registry.Registry
}

// Projects adds the usage that only the registry knows.
func (a projectsAPI) Projects() []app.Project {
	all := a.Scheduler.Projects()
	a.registry.AddUsage(all)
	return all
}
