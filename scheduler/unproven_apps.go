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
		if now.Sub(s.index.provenCheckedAt[name]) < maxPlanInterval/2 {
			continue
		}
		s.index.provenCheckedAt[name] = now
		if s.isProven(name, now) {
			a := s.apps[name]
			a.Unproven = false
			c.PutApps = append(c.PutApps, a)
		}
	}
	s.mu.Unlock()
	return s.commit(c)
}

// isProven reports whether an instance of an app has been healthy for app.StableTime, or has
// completed. The caller holds s.mu.
func (s *Scheduler) isProven(name string, now time.Time) bool {
	for p := range s.placementsOf(name) {
		in, _ := s.reportedInstance(p)
		if p.Ended != nil && p.Ended.Succeeded() || in.State == app.Running && now.Sub(in.Since) >= app.StableTime {
			return true
		}
	}
	return false
}

// failedToStart reports whether an app is new and fails, so that whoever created it probably tries
// again with another command or image.
func (s *Scheduler) failedToStart(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	failed := false
	if !s.index.unprovenApps[name] || s.apps[name].DesiredInstances() == 0 {
		return false
	}
	for _, in := range s.instances(name) {
		switch {
		case in.Stopping, in.Stray:
		case in.State == app.Running && !in.KeepsCrashing(time.Now()), in.Succeeded():
			return false
		case in.Crashes > 0, in.State == app.Completed, in.State == app.Unclaimed && in.Reason != "" && in.Cause != app.CauseTurn:
			failed = true
		}
	}
	return failed
}
