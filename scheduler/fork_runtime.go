package scheduler

import "lattice/app"

// forkParent returns the parent of the fork that an app or a task is in, or "". The caller holds s.mu.
func (s *Scheduler) forkParent(name string) string {
	if f := s.projects[app.ProjectOf(name)].Fork; f != nil {
		return f.Parent
	}
	return ""
}
