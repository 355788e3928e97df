package drills

import (
	"slices"
	"time"

	"lattice/app"
)

// This file chooses the moment with which a drill proves the archives of a project's databases. It's pure.

// expiryMargin keeps a drill away from the moments that could leave the window while it runs.
const expiryMargin = 2 * time.Hour

// chooseMoment returns a whole second from since to now that all the databases can be restored to, or zero if there is none. It prefers
// those that the backup location has. random returns a number from 0 to n-1.
func chooseMoment(databases []app.Recovery, since, now time.Time, random func(n int64) int64) (at time.Time, isOffsite bool) {
	if oldest := now.Add(expiryMargin - app.RecoveryWindow); since.Before(oldest) {
		since = oldest
	}

	offsite := app.TimeRanges{{From: since, Until: now}}
	anywhere := offsite
	for _, r := range databases {
		offsite = intersect(offsite, r.Offsite)
		anywhere = intersect(anywhere, r.Windows)
	}
	if at := pickSecond(offsite, random); !at.IsZero() {
		return at, true
	}
	return pickSecond(anywhere, random), false
}

// intersect returns the moments that are in both sets. Every range in closed, and in the result, has an end.
func intersect(closed, other app.TimeRanges) (both app.TimeRanges) {
	for _, limit := range closed {
		for _, r := range other.Since(limit.From) {
			if r.Contains(limit.Until) || r.From.After(limit.Until) {
				r.Until = limit.Until
			}
			if r.Contains(r.From) {
				both = append(both, r)
			}
		}
	}
	return both
}

// pickSecond returns one of the whole seconds in ranges that have an end, or zero.
func pickSecond(all app.TimeRanges, random func(n int64) int64) time.Time {
	first := func(r app.TimeRange) int64 { return r.From.Add(time.Second - 1).Unix() }
	count := func(r app.TimeRange) int64 { return r.Until.Unix() - first(r) + 1 }

	var total int64
	for _, r := range all {
		total += count(r)
	}
	if total == 0 {
		return time.Time{}
	}

	n := random(total)
	for ; n >= count(all[0]); all = all[1:] {
		n -= count(all[0])
	}
	return time.Unix(first(all[0])+n, 0).UTC()
}

// backedUpSince returns the time of a project's first backup that has all the data of its backup from newest, apart from the
// databases with these names. It's zero if there is no other data.
func backedUpSince(project string, databases []string, newest time.Time, all []app.VolumeBackup) (since time.Time) {
	sources := map[int64][]string{} // by the time of the backup
	for _, b := range all {
		if b.Problem == "" && !b.State && app.ProjectOf(b.Owner()) == project && !slices.Contains(databases, b.Volume.App) {
			sources[b.At.UnixNano()] = append(sources[b.At.UnixNano()], b.Source())
		}
	}

	needed := sources[newest.UnixNano()]
	if len(needed) == 0 {
		return time.Time{}
	}

	since = newest
	for at, has := range sources {
		lacks := func(source string) bool { return !slices.Contains(has, source) }
		if at < since.UnixNano() && !slices.ContainsFunc(needed, lacks) {
			since = time.Unix(0, at)
		}
	}
	return since
}
