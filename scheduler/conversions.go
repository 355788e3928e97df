package scheduler

import (
	"slices"

	"lattice/app"
)

// WithConversions returns an earlier version of an app as a rollback has to restore it; see app.Conversions.Rebase.
func (s *Scheduler) WithConversions(earlier app.App) app.App {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.volumes.Conversions(&earlier).Rebase(earlier, s.apps[earlier.Name])
}

// checkConversions returns an app.ErrInvalid if storing a would start it on outdated or missing data, whichever client
// asks. An app can always be stopped.
func (s *Scheduler) checkConversions(a *app.App) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	before := s.apps[a.Name]
	starts := before.DesiredInstances() == 0 && a.DesiredInstances() > 0
	if !starts && slices.Equal(before.Volumes, a.Volumes) {
		return nil
	}
	return s.volumes.CheckConversions(a)
}

// checkTaskConversions is checkConversions for a task. The caller holds s.mu.
func (s *Scheduler) checkTaskConversions(t app.Task) error {
	if slices.Index(t.App.Command, app.HelperProgram) == 0 { // it carries the data between a directory and its volume
		return nil
	}
	t.App.Name = t.Name
	return s.volumes.CheckConversions(&t.App)
}
