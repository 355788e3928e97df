package fork

import (
	"slices"
	"time"

	"lattice/app"
)

// renewalStep is how far an expiry has to move before that is worth a write to the store.
const renewalStep = time.Hour

// Renewed returns when a fork expires that was used at a time. The zero time means never.
func Renewed(f *app.Fork, usedAt time.Time) time.Time {
	if next := usedAt.UTC().Add(f.Lifetime()); !f.ExpiresAt.IsZero() && f.ExpiresAt.Before(next) {
		return next
	}
	return f.ExpiresAt
}

// NextExpiry returns the expiry to store for a fork that was last used at a time.
func NextExpiry(f *app.Fork, usedAt, now time.Time) time.Time {
	next := Renewed(f, usedAt)
	canWait := next.Sub(f.ExpiresAt) < renewalStep && now.Before(f.ExpiresAt)
	if f.FixedExpiry || canWait {
		return f.ExpiresAt
	}
	return next
}

// LastUse returns the last time at which somebody has visited, entered or changed the fork p, or zero if that is unknown. Cells only
// watch the use of apps that can sleep, so a fork that runs without sleeping counts as in use.
func LastUse(p app.Project, apps []app.Status, releases []app.Release, now time.Time) time.Time {
	neverSleeps := p.SleepAfter == 0 || p.SleepMode == app.SleepNever
	times := []time.Time{{}}
	for _, r := range releases {
		times = append(times, r.CreatedAt)
	}

	for _, s := range apps {
		for _, in := range s.Instances {
			if neverSleeps && in.State == app.Running {
				return now
			}

			// Each restart after a crash also moves UsedAt.
			if in.Sleep != nil && in.Sleep.WasUsedByAPerson() && in.Crashes == 0 {
				times = append(times, in.Sleep.UsedAt)
			}
		}
	}

	// A cell's clock may be ahead.
	return slices.MinFunc([]time.Time{slices.MaxFunc(times, time.Time.Compare), now}, time.Time.Compare)
}

// IsExpired reports whether a fork is to be deleted. leading is the age of the leader's term: routers have served visitors while there was
// no leader, and cells need a moment to report that.
func IsExpired(f *app.Fork, now time.Time, leading time.Duration) bool {
	knowsLastUse := f.FixedExpiry || leading >= 2*timeToReconnect
	return !f.ExpiresAt.IsZero() && now.After(f.ExpiresAt) && knowsLastUse
}
