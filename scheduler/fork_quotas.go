package scheduler

import (
	"maps"
	"slices"

	"lattice/app"
)

// Forks count against their parent's quota, but never keep it from the parent. A change outside of forks is checked as if there were
// none, and ForksOverQuota then names the forks that have to stop.

// A forkCounting says which project a fork's usage counts against.
type forkCounting bool

const (
	forksCountForParent forkCounting = true
	forksCountApart     forkCounting = false
)

// forkCountingFor returns how forks count when c is checked against the quotas. The caller holds s.mu.
func (s *Scheduler) forkCountingFor(c app.StoreChange) forkCounting {
	changesFork := slices.ContainsFunc(c.PutProjects, func(p app.Project) bool { return p.Fork != nil }) ||
		slices.ContainsFunc(c.PutApps, func(a app.App) bool { return s.forkParent(a.Name) != "" }) ||
		slices.ContainsFunc(c.PutTasks, func(t app.Task) bool { return s.forkParent(t.Name) != "" }) ||
		slices.ContainsFunc(c.PutVolumes, func(v app.StoredVolume) bool { return s.forkParent(v.Owner()) != "" })

	// Deleted data is no reason to stop a fork, and a stopped fork would keep its volumes. So it only comes back if there is room.
	return forkCounting(changesFork || s.volumes.BringsBack(c))
}

// ForksOverQuota returns one fork of each project whose apps and forks together have more memory or instances than its quota allows:
// the newest that is ready and has instances. Tasks don't count, because they end by themselves. Nor do the stopped apps of forks,
// whose containers no further stop would free.
func (s *Scheduler) ForksOverQuota() (all []app.Project) {
	forks := s.Forks()
	slices.SortStableFunc(forks, func(a, b app.Project) int { return b.Fork.CreatedAt.Compare(a.Fork.CreatedAt) })

	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(forks, func(p app.Project) bool { return s.project(p.Fork.Parent).Quota.IsSet() }) {
		return nil
	}

	ignored := app.StoreChange{DeleteTasks: slices.Collect(maps.Keys(s.tasks.active))}
	for name, a := range s.apps {
		if a.Stopped && s.projects[app.ProjectOf(name)].Fork != nil {
			ignored.DeleteApps = append(ignored.DeleteApps, name)
		}
	}
	together := s.quotaUsage(ignored, app.Project.HasQuota, forksCountForParent)
	apart := s.quotaUsage(ignored, app.Project.HasQuota, forksCountApart)
	exceeds := func(limit *int, used int) bool { return limit != nil && used > *limit }

	for _, p := range forks {
		quota, used := s.project(p.Fork.Parent).Quota, together[p.Fork.Parent]
		isOver := exceeds(quota.MemoryMB, used.MemoryMB) || exceeds(quota.Instances, used.Instances)
		if isOver && p.Fork.State == app.ForkReady && apart[p.Name].Instances > 0 {
			all = append(all, p)
			delete(together, p.Fork.Parent)
		}
	}
	return all
}

// RoomForBuild returns the results of Projects and Cells, with the usage that limits a build in a project. That only includes the usage of
// forks if the project is one.
func (s *Scheduler) RoomForBuild(project string) ([]app.Project, []app.Cell) {
	projects, cells := s.Projects(), s.Cells()

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.projects[project].Fork != nil {
		return projects, cells
	}

	usage := s.quotaUsage(app.StoreChange{}, app.Project.HasQuota, forksCountApart)
	for i, p := range projects {
		projects[i].Usage = usage[p.Name]
	}
	for i, c := range cells {
		cells[i].Used.Add(s.usageOf(c.ID).byForks, -1)
	}
	return projects, cells
}
