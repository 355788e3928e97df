package cmdutil

import (
	"strings"
	"time"
)

// ParseTime parses a time in the zone of now, or a duration before now. A
// time of day is one of today.
func ParseTime(text string, now time.Time) (time.Time, bool) {
	if d := new(LongDuration); d.Set(text) == nil {
		return now.Add(-time.Duration(*d)), *d >= 0
	}
	if !strings.Contains(text, "-") {
		text = now.Format(time.DateOnly) + " " + text
	}

	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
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
