package scheduler

import (
	"strings"
	"time"
	_ "time/tzdata" // a host may have none

	"github.com/netresearch/go-cron"

	"lattice/app"
)

// maxMissed is the maximum number of missed runs that are counted.
const maxMissed = 1000

// A cronSchedule computes the times of a cron expression. The library doesn't know its time zone,
// because it runs what is due between 2:00 and 3:00 twice when clocks go back.
type cronSchedule struct {
	clock     cron.Schedule // of a clock that is never changed, in UTC
	zone      *time.Location
	everyHour bool // it isn't limited to certain hours
}

// parseCron parses a cron expression in a time zone; an empty zone is UTC. Errors are
// app.ErrInvalid. As in cron, if both the day of the month and the day of the week are
// restricted, either may match.
func parseCron(expr, zone string) (cronSchedule, error) {
	loc, err := time.LoadLocation(zone)
	if err != nil || zone == "Local" {
		return cronSchedule{}, app.Invalid("unknown time zone %.60q: write it as Europe/Berlin, or leave it out for UTC", zone)
	}
	if len(expr) > app.MaxCronBytes || strings.Contains(expr, "TZ=") {
		return cronSchedule{}, app.Invalid("invalid schedule %.60q: use at most %d characters, and set the time zone separately",
			expr, app.MaxCronBytes)
	}
	parser, err := cron.TryNewParser(
		cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DowOrDom)
	if err != nil {
		return cronSchedule{}, err
	}
	parsed, err := parser.Parse("CRON_TZ=UTC " + strings.TrimSpace(expr))
	if err != nil {
		return cronSchedule{},
			app.Invalid("invalid schedule %.60q: "+
				"write it as \"MINUTE HOUR DAY MONTH WEEKDAY\", such as \"30 4 * * *\", or as @hourly, @daily or @every 10m (%v)",
				expr, err)
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok { // @every, which doesn't depend on clocks
		return cronSchedule{clock: parsed, zone: time.UTC}, nil
	}
	const allHours = 1<<24 - 1
	return cronSchedule{clock: parsed, zone: loc, everyHour: spec.Hour&allHours == allHours}, nil
}

// next returns the first run after t, in UTC; zero if there is none. A time that clocks skip in
// spring is due when they skip it, and one that they show twice in autumn only the first time. But
// what runs every hour goes on: it follows the clock in both.
func (c cronSchedule) next(t time.Time) time.Time {
	t = t.In(c.zone)
	shown := clockTime(t)
	if start, _ := t.ZoneBounds(); !c.everyHour {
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

// catchUp returns the latest run between due and now, how many runs before it were missed,
// at most maxMissed, and the next run after now.
func (c cronSchedule) catchUp(due, now time.Time) (last time.Time, missed int, next time.Time) {
	last = due
	for missed = 0; missed < maxMissed; missed++ {
		if next = c.next(last); next.IsZero() || next.After(now) {
			return last, missed, next
		}
		last = next
	}
	return now, missed, c.next(now)
}
