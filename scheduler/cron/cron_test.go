package cron

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

func parseTime(text string) time.Time {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		panic(err)
	}
	return t
}

func TestCronNext(t *testing.T) {
	for _, tt := range []struct{ expr, zone, after, want string }{
		{"30 4 * * *", "", "2026-01-01T00:00:00Z", "2026-01-01T04:30:00Z"},
		{"30 4 * * *", "Europe/Berlin", "2026-01-01T00:00:00Z", "2026-01-01T03:30:00Z"},
		{"30 4 * * *", "Europe/Berlin", "2026-07-01T00:00:00Z", "2026-07-01T02:30:00Z"},
		{"15 30 4 * * *", "", "2026-01-01T00:00:00Z", "2026-01-01T04:30:15Z"},
		{"@every 2s", "Asia/Tokyo", "2026-01-01T00:00:00Z", "2026-01-01T00:00:02Z"},
		{"@daily", "America/New_York", "2026-01-01T00:00:00Z", "2026-01-01T05:00:00Z"},
		{"0 0 13 * FRI", "", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"}, // the day of either, as with cron
		{"0 12 29 2 *", "", "2026-01-01T00:00:00Z", "2028-02-29T12:00:00Z"},
		{"30 2 * * *", "Europe/Berlin", "2026-03-28T12:00:00Z", "2026-03-29T01:00:00Z"}, // there is no 2:30 on that day
		{"30 2 * * *", "Europe/Berlin", "2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", "2026-10-25T00:30:00Z"}, // there are two, the other at 1:30Z
		{"30 2 * * *", "Europe/Berlin", "2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"},
		{"0 * * * *", "Europe/Berlin", "2026-10-25T00:00:00Z", "2026-10-25T01:00:00Z"},
		{"0 * * * *", "Europe/Berlin", "2026-03-29T00:00:00Z", "2026-03-29T01:00:00Z"},
		{"@daily", "America/Santiago", "2026-09-05T12:00:00Z", "2026-09-06T04:00:00Z"}, // midnight is skipped
		{"0 0 30 2 *", "", "2026-01-01T00:00:00Z", ""},
	} {
		c, err := Parse(tt.expr, tt.zone)
		if err != nil {
			t.Errorf("%s: %v", tt.expr, err)
			continue
		}
		got := c.Next(parseTime(tt.after))
		if (tt.want == "" && !got.IsZero()) || (tt.want != "" && !got.Equal(parseTime(tt.want))) {
			t.Errorf("%s in %q after %s: got %s, want %s", tt.expr, tt.zone, tt.after, got, tt.want)
		}
	}
}

// TestCronClockChanges checks around all kinds of clock changes that a time of the day is due once a
// day, as soon as clocks have reached it, and that what runs every hour leaves no gap.
func TestCronClockChanges(t *testing.T) {
	tier.Integration(t)
	for _, zone := range []string{
		"Africa/Cairo", "Africa/Casablanca", "America/Asuncion", "America/Havana", "America/New_York", "America/Nuuk", "America/Santiago",
		"America/Scoresbysund", "America/St_Johns", "Antarctica/Troll", "Asia/Beirut", "Asia/Gaza", "Asia/Jerusalem", "Atlantic/Azores",
		"Australia/Lord_Howe", "Australia/Sydney", "Europe/Berlin", "Europe/Chisinau", "Europe/Dublin", "Europe/London", "Pacific/Apia",
		"Pacific/Auckland", "Pacific/Chatham", "Pacific/Easter",
	} {
		hourly, err := Parse("@hourly", zone)
		if err != nil {
			t.Fatal(err)
		}

		_, change := parseTime("2012-01-01T00:00:00Z").In(hourly.zone).ZoneBounds()
		for ; !change.IsZero() && change.Year() < 2038; _, change = change.ZoneBounds() {
			from, to := change.Add(-50*time.Hour), change.Add(50*time.Hour)
			for run := hourly.Next(from); run.Before(to); {
				next := hourly.Next(run)
				if gap := next.Sub(run); (gap != time.Hour && zone != "Australia/Lord_Howe") || gap > 90*time.Minute {
					t.Fatalf("%s: what runs every hour runs %s after %s", zone, gap, run.In(hourly.zone))
				}
				run = next
			}

			for minute := 0; minute < 24*60; minute += 45 {
				checkDaily(t, zone, time.Duration(minute)*time.Minute, from, to)
			}
		}
	}
}

// checkDaily checks that what is due at a time of the day runs once a day.
func checkDaily(t *testing.T, zone string, at time.Duration, from, to time.Time) {
	c, err := Parse(fmt.Sprintf("%d %d * * *", int(at.Minutes())%60, int(at.Hours())), zone)
	if err != nil {
		t.Fatal(err)
	}

	shown := func(at time.Time) time.Time { return clockTime(at.In(c.zone)) }
	due := shown(c.Next(from)).Truncate(24 * time.Hour).Add(at)
	for run := c.Next(from); run.Before(to); run, due = c.Next(run), due.AddDate(0, 0, 1) {
		reached := !shown(run).Before(due)
		for _, earlier := range []time.Duration{time.Second, 30 * time.Minute, time.Hour, 2 * time.Hour} {
			reached = reached && shown(run.Add(-earlier)).Before(due)
		}
		if !reached {
			t.Fatalf("%s: what is due on %s runs at %s", zone, due.Format("2006-01-02 at 15:04"), run.In(c.zone))
		}
	}
}

func TestParseCronInvalid(t *testing.T) {
	for _, tt := range []struct{ expr, zone, says string }{
		{"", "", "invalid schedule"},
		{"every day", "", "invalid schedule"},
		{"60 * * * *", "", "invalid schedule"},
		{"* * * *", "", "invalid schedule"},
		{"@every 1ms", "", "invalid schedule"},
		{"@reboot", "", "invalid schedule"},
		{"TZ=Europe/Berlin * * * * *", "", "set the time zone separately"},
		{"* * * * *", "Mars/Olympus", "time zone"},
		{"* * * * *", "Local", "time zone"},
		{strings.Repeat("*", 300), "", "256 characters"},
	} {
		if _, err := Parse(tt.expr, tt.zone); !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%q %q: got %v, want %q", tt.expr, tt.zone, err, tt.says)
		}
	}
}

func TestIsDueSince(t *testing.T) {
	now := parseTime("2026-01-01T04:00:00Z")
	for _, tt := range []struct {
		name, expr string
		ago        time.Duration
		want       bool
	}{
		{"just made", "@hourly", 0, false},
		{"on time", "@hourly", time.Hour, true},
		{"missed for days", "@daily", 100 * time.Hour, true},
		{"clocks differ a little", "@hourly", -time.Minute, false},
		{"a clock was set back", "@hourly", -48 * time.Hour, true},
		{"no such day", "0 0 31 2 *", 10000 * time.Hour, false},
		{"invalid", "often", time.Hour, false},
	} {
		if got := IsDueSince(tt.expr, now.Add(-tt.ago), now); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestCatchUp(t *testing.T) {
	c, err := Parse("@hourly", "")
	if err != nil {
		t.Fatal(err)
	}

	due := parseTime("2026-01-01T01:00:00Z")
	for _, tt := range []struct {
		now, last string
		missed    int
		next      string
	}{
		{"2026-01-01T01:00:00Z", "2026-01-01T01:00:00Z", 0, "2026-01-01T02:00:00Z"},
		{"2026-01-01T01:59:59Z", "2026-01-01T01:00:00Z", 0, "2026-01-01T02:00:00Z"},
		{"2026-01-01T04:30:00Z", "2026-01-01T04:00:00Z", 3, "2026-01-01T05:00:00Z"},
		{"2027-01-01T00:30:00Z", "2027-01-01T00:30:00Z", maxMissed, "2027-01-01T01:00:00Z"},
	} {
		last, missed, next := c.CatchUp(due, parseTime(tt.now))
		if !last.Equal(parseTime(tt.last)) || missed != tt.missed || !next.Equal(parseTime(tt.next)) {
			t.Errorf("at %s: got %s, %d, %s, want %+v", tt.now, last, missed, next, tt)
		}
	}
}

// FuzzParseCron checks that no expression panics, and that times only move forward.
func FuzzParseCron(f *testing.F) {
	for _, s := range []string{"* * * * *", "*/5 0-23 1,15 JAN-DEC SUN", "@every 1h30m", "@weekly",
		"0 0 L * ?", "1-0 * * * *", "* * * * * *", "@every -1s", "*/0 * * * *", "0 0 31 2 *"} {
		f.Add(s, "Europe/Berlin")
		f.Add(s, "")
	}

	f.Fuzz(func(t *testing.T, expr, zone string) {
		c, err := Parse(expr, zone)
		if err != nil {
			if !errors.Is(err, app.ErrInvalid) {
				t.Fatalf("%q: %v", expr, err)
			}
			return
		}

		now := parseTime("2026-03-29T00:59:59Z")
		next := c.Next(now)
		if !next.IsZero() && !next.After(now) {
			t.Fatalf("%q: %s is not after %s", expr, next, now)
		}
		if last, _, after := c.CatchUp(now, now.Add(time.Hour)); last.Before(now) || (!after.IsZero() && !after.After(now.Add(time.Hour))) {
			t.Fatalf("%q: caught up to %s, next %s", expr, last, after)
		}
	})
}
