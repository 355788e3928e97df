package scheduler

import (
	"time"

	"lattice/app"
)

// updateWatch is how long the new version of a Compose service without a health check has to run before replacing the
// old version. Nothing else would notice a failure right after the start.
const updateWatch = 3 * time.Second

// watchLeft returns how much longer an instance has to run before counting as healthy in the rollout of a. The result
// is 0 for most instances.
func watchLeft(a *app.App, in app.Instance, now time.Time) time.Duration {
	r := a.Rollout
	if !a.Compose || r == nil || r.Ended() || in.Revision != r.To || !in.Started() || a.ReadinessCheck() != nil {
		return 0
	}
	if left := updateWatch - now.Sub(in.Since); left > 0 && left < 2*updateWatch { // more: the cell's clock is ahead
		return left
	}
	return 0
}
