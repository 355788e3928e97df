// Package cron decides when recurring work is due: scheduled tasks, snapshots, and the backups of volumes, projects and
// the cluster.
//
// All of these follow the same rule for missed runs. A run stays due until carried out, however late. That single run
// makes up for all the runs that were missed, and the next run is planned for the future.
package cron

import (
	"strings"
	"time"
	_ "time/tzdata" // a host may have none

	gocron "github.com/netresearch/go-cron"

	"lattice/app"
)

// maxMissed is the maximum number of missed runs that are counted.
const maxMissed = 1000

// A Schedule computes the times of a cron expression. The library isn't told the time zone, because the library would
// run work that is due between 2:00 and 3:00 twice when clocks go back.
type Schedule struct {
	clock     gocron.Schedule // of a clock that is never changed, in UTC
	zone      *time.Location
	everyHour bool // not limited to certain hours
}

// Parse parses a cron expression in a time zone; an empty zone is UTC. Errors are
// app.ErrInvalid. As in cron, if both the day of the month and the day of the week are
// restricted, either may match.
func Parse(expr, zone string) (Schedule, error) {
	loc, err := time.LoadLocation(zone)
	if err != nil || zone == "Local" {
		return Schedule{}, app.Invalid("unknown time zone %.60q: write it as Europe/Berlin, or leave it out for UTC", zone)
	}
	if len(expr) > app.MaxCronBytes || strings.Contains(expr, "TZ=") {
		return Schedule{}, app.Invalid("invalid schedule %.60q: use at most %d characters, and set the time zone separately",
			expr, app.MaxCronBytes)
	}

	parser, err := gocron.TryNewParser(
		gocron.SecondOptional | gocron.Minute | gocron.Hour | gocron.Dom | gocron.Month | gocron.Dow | gocron.Descriptor | gocron.DowOrDom)
	if err != nil {
		return Schedule{}, err
	}

	parsed, err := parser.Parse("CRON_TZ=UTC " + strings.TrimSpace(expr))
	if err != nil {
		return Schedule{},
			app.Invalid("invalid schedule %.60q: "+
				"write it as \"MINUTE HOUR DAY MONTH WEEKDAY\", such as \"30 4 * * *\", or as @hourly, @daily or @every 10m (%v)",
				expr, err)
	}

	spec, ok := parsed.(*gocron.SpecSchedule)
	if !ok { // @every, which doesn't depend on clocks
		return Schedule{clock: parsed, zone: time.UTC}, nil
	}

	const allHours = 1<<24 - 1
	return Schedule{clock: parsed, zone: loc, everyHour: spec.Hour&allHours == allHours}, nil
}

// Next returns the first run after t, in UTC, or the zero time if there are no more runs. A time that clocks skip in
// spring is due at the moment of the change, and a time that occurs twice in autumn is only due the first time.
// Schedules that run every hour follow the clock through both changes.
func (c Schedule) Next(t time.Time) time.Time {
	t = t.In(c.zone)
	shown := clockTime(t)
	start, _ := t.ZoneBounds()
	if !c.everyHour {
		if before := clockTime(start.Add(-time.Second)); before.After(shown) {
			shown = before
		}
	}

	due := c.clock.Next(shown)
	for !due.IsZero() {
		_, offset := t.Zone()
		_, end := t.ZoneBounds()
		if at := due.Add(-time.Duration(offset) * time.Second); end.IsZero() || at.Before(end) {
			if at.Before(t) { // skipped
				at = t
			}
			return at.UTC()
		}

		t = end
		if c.everyHour {
			due = c.clock.Next(clockTime(t).Add(-time.Second))
		}
	}

	return time.Time{}
}

// clockTime returns what clocks show at t, as a time in UTC.
func clockTime(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.Add(time.Duration(offset) * time.Second).UTC()
}

// IsDue reports whether a run that is planned for next should be made now. A zero next means that no run is planned.
func IsDue(next, now time.Time) bool {
	return !next.IsZero() && !next.After(now)
}

// IsDueSince is IsDue for work that records the last run instead of the next. The expression is in UTC, and is never
// due if invalid.
func IsDueSince(expr string, last, now time.Time) bool {
	schedule, err := Parse(expr, "")
	if err != nil {
		return false
	}

	clockWasSetBack := last.After(now.Add(time.Hour))
	return clockWasSetBack || IsDue(schedule.Next(last), now)
}

// CatchUp returns the latest run between due and now, how many runs before it were missed,
// at most maxMissed, and the next run after now.
func (c Schedule) CatchUp(due, now time.Time) (last time.Time, missed int, next time.Time) {
	last = due
	for missed = 0; missed < maxMissed; missed++ {
		if next = c.Next(last); !IsDue(next, now) {
			return last, missed, next
		}
		last = next
	}
	return now, missed, c.Next(now)
}
