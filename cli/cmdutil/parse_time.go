package cmdutil

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/app"
)

var spelledUnit = regexp.MustCompile(` (?:(s)econd|(m)inute|(h)our|(d)ay)s?$`)

// ParseTime parses a time in the zone of now, or a duration before now, which
// may end in " ago". A time of day is one of today.
func ParseTime(text string, now time.Time) (time.Time, bool) {
	if text == "now" {
		return now, true
	}
	if d := new(LongDuration); d.Set(spelledUnit.ReplaceAllString(strings.TrimSuffix(text, " ago"), "$1$2$3$4")) == nil {
		return now.Add(-time.Duration(*d)), *d >= 0
	}

	zone := now.Location()
	if rest, isUTC := strings.CutSuffix(text, " UTC"); isUTC {
		text, zone = rest, time.UTC
	}
	if !strings.Contains(text, "-") {
		text = now.In(zone).Format(time.DateOnly) + " " + text
	}

	const postgres = "2006-01-02T15:04:05-07"
	for _, layout := range []string{time.RFC3339, postgres, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// ParseUntil parses "latest", for which it returns the zero time, or a time as ParseTime does, but none in the future. The
// result is the end of the day, minute or second that text names, so that a time copied from a list includes its row.
func ParseUntil(text string, now time.Time) (time.Time, bool) {
	t, ok := ParseTime(text, now)
	if !ok || t.After(now) {
		return time.Time{}, text == "latest"
	}

	switch colons := strings.Count(text, ":"); {
	case colons == 0 && strings.Count(text, "-") == 2:
		return t.AddDate(0, 0, 1).Add(-1), true
	case colons == 1:
		return t.Add(time.Minute - 1), true
	case colons > 1 && t.Nanosecond() == 0:
		return t.Add(time.Second - 1), true
	}
	return t, true
}

// AtHelp is the help's description of what AtFlag takes.
const AtHelp = `

TIME is a local time such as 14:01, 14:01:30 or "2026-12-24 14:01", a time with its zone such as
2026-12-24T14:01:00Z, or how long ago, such as "10m ago". Nothing that happened after it is restored.`

// AtFlag adds the option --at, which has the same meaning in every command that restores data. *at gets the first instant of the second
// that the user has named, or the fraction of an RFC 3339 timestamp. It's in the local zone, and stays zero without the option.
func AtFlag(cmd *cobra.Command, at *time.Time, usage string) {
	cmd.Flags().Func("at", usage, func(text string) (err error) {
		*at, err = parseMoment(text, time.Now())
		return err
	})
}

func parseMoment(text string, now time.Time) (time.Time, error) {
	t, ok := ParseTime(text, now)
	if !ok {
		return time.Time{}, errors.New(`use a time such as 14:01, "2026-12-24 14:01" or "10m ago"`)
	}

	t = t.In(now.Location())
	if _, err := time.Parse(time.RFC3339Nano, text); err != nil { // only a full timestamp names a fraction on purpose
		t = t.Truncate(time.Second)
	}
	if t.After(now) {
		return time.Time{}, fmt.Errorf("%s is in the future: it's %s now", t.Format(app.MomentLayout), now.Format(app.MomentLayout))
	}
	return t, nil
}
