package app

import (
	"slices"
	"strings"
	"time"
)

// A Window is a time of day on some days of the week. The zero value is always open.
type Window struct {
	days     [7]bool // on which it opens, by time.Weekday
	from, to int     // minutes since midnight; if to isn't after from, it closes on the next day
	zone     *time.Location
}

// ParseWindow parses [DAYS] HH:MM-HH:MM [ZONE], such as "Mon-Fri 22:00-02:00 Europe/Berlin". The default zone is UTC. Empty text
// is the zero Window. The error is an ErrInvalid.
func ParseWindow(text string) (w Window, err error) {
	if text == "" {
		return w, nil
	}

	words := strings.Split(text, " ")
	at := slices.IndexFunc(words, func(word string) bool { return strings.Contains(word, ":") })
	days := "sun-sat"
	if at == 1 {
		days = strings.ToLower(words[0])
	}
	if at < 0 || at > 1 || len(words) > at+2 || len(text) > 200 || !w.setDays(days) || !w.setHours(words[at]) {
		return Window{}, Invalid("invalid window %s: write [DAYS] HH:MM-HH:MM [ZONE], such as 02:00-04:00 or "+
			"\"Mon-Fri 22:00-02:00 Europe/Berlin\"", quote(text))
	}

	zone := strings.Join(words[at+1:], "")
	if w.zone, err = time.LoadLocation(zone); err != nil || zone == "Local" { // brains may differ in theirs
		return Window{}, Invalid("unknown time zone %s: use a name such as Europe/Berlin or UTC", quote(zone))
	}
	return w, nil
}

func (w *Window) setDays(list string) bool {
	names := []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	for span := range strings.SplitSeq(list, ",") {
		ends := strings.SplitN(span, "-", 2)
		first := slices.Index(names, ends[0])
		last := slices.Index(names, ends[len(ends)-1])
		if first < 0 || last < 0 {
			return false
		}
		for i := range (last-first+7)%7 + 1 {
			w.days[(first+i)%7] = true
		}
	}

	return true
}

func (w *Window) setHours(span string) bool {
	first, last, _ := strings.Cut(strings.Replace(span, "-24:00", "-00:00", 1), "-")
	from, err1 := time.Parse("15:04", first)
	to, err2 := time.Parse("15:04", last)
	w.from = minuteOfDay(from)
	w.to = minuteOfDay(to)
	return err1 == nil && err2 == nil
}

func minuteOfDay(t time.Time) int { return t.Hour()*60 + t.Minute() }

// IsOpen reports whether t is within w.
func (w Window) IsOpen(t time.Time) bool {
	if w.zone == nil {
		return true
	}

	t = t.In(w.zone)
	minute := minuteOfDay(t)
	today := w.days[t.Weekday()]
	yesterday := w.days[(t.Weekday()+6)%7]
	if w.from < w.to {
		return today && w.from <= minute && minute < w.to
	}
	return (today && minute >= w.from) || (yesterday && minute < w.to)
}
