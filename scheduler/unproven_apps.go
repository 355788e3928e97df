package scheduler

import (
	"time"

	"lattice/app"
)

// recordProven notices which new apps have been healthy for app.StableTime. The caller holds
// s.writeMu.
func (s *Scheduler) recordProven(now time.Time) error {
	var c app.StoreChange
	s.mu.Lock()
	for name := range s.index.unprovenApps {
		if now.Before(s.index.nextProvenCheck[name]) {
			continue
		}
		at := s.earliestProven(name, now)
		s.index.nextProvenCheck[name] = at
		if !at.After(now) {
			c.PutApps = append(c.PutApps, proven(s.apps[name]))
		}
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

func proven(a app.App) app.App {
	a.Unproven = false
	return a
}

// earliestProven returns when an instance of an app can have been healthy for app.StableTime at the
// earliest, or now if one has completed. The caller holds s.mu.
func (s *Scheduler) earliestProven(name string, now time.Time) time.Time {
	since := now
	for p := range s.placementsOf(name) {
		if p.Ended != nil && p.Ended.Succeeded() {
			return now
		}
		if in, _ := s.reportedInstance(p); in.Started() && in.Since.Before(since) {
			since = in.Since
		}
	}
	return since.Add(app.StableTime)
}

// failedToStart reports whether an app is new and fails, in which case its creator will probably try
// again with another command or image.
func (s *Scheduler) failedToStart(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	failed := false
	if !s.index.unprovenApps[name] || s.apps[name].DesiredInstances() == 0 || s.apps[name].IsDatabase() {
		return false
	}

	for _, in := range s.instances(name) {
		switch {
		case in.Stopping, in.Stray:
		case in.Started() && !in.KeepsCrashing(time.Now()), in.Succeeded():
			return false
		case in.Crashes > 0, in.State == app.Completed, in.Unplaceable():
			failed = true
		}
	}
	return failed
}
