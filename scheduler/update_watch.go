package scheduler

import (
	"time"

	"lattice/app"
)

// watchLeft returns how much longer an instance has to run before counting as healthy in the rollout of a. The result
// is 0 for most instances. Only cells before app.Protocol4 need this; the others also report app.Instance.Settling.
func watchLeft(a *app.App, in app.Instance, now time.Time) time.Duration {
	if !a.Compose || !isOnTrial(a, in.Revision) || !in.Started() || a.ReadinessCheck() != nil {
		return 0
	}
	if left := app.UpdateSettleTime - now.Sub(in.Since); left > 0 && left < 2*app.UpdateSettleTime { // more: the cell's clock is ahead
		return left
	}
	return 0
}

// watchUntil asks for another plan at a time, or sooner. The caller holds s.mu.
func (s *Scheduler) watchUntil(end time.Time) {
	if s.watchEnds.IsZero() || end.Before(s.watchEnds) {
		s.watchEnds = end
	}
}
