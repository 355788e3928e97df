package app

import (
	"slices"
	"strings"
	"time"
)

// RecoveryWindow is how far back point-in-time recovery reaches, if the archive has room for that.
const RecoveryWindow = 7 * 24 * time.Hour

// MomentLayout is how messages write a moment. The option --at reads that, too.
const MomentLayout = time.RFC3339

// A TimeRange is a period that includes both of its ends.
type TimeRange struct {
	From  time.Time `json:"from"`           // the first moment
	Until time.Time `json:"until,omitzero"` // zero: until now
}

// Contains reports whether t is in r. It doesn't know which times are still to come.
func (r TimeRange) Contains(t time.Time) bool {
	return !t.Before(r.From) && (r.Until.IsZero() || !t.After(r.Until))
}

// In returns a phrase such as "2027-01-05T14:01:00+01:00 to now", with the times in a zone.
func (r TimeRange) In(zone *time.Location) string {
	until := "now"
	if !r.Until.IsZero() {
		until = r.Until.In(zone).Format(MomentLayout)
	}
	return r.From.In(zone).Format(MomentLayout) + " to " + until
}

// TimeRanges is a set of moments. The methods take ranges in any order, and don't modify them.
type TimeRanges []TimeRange

// Contains reports whether one of the ranges contains t.
func (all TimeRanges) Contains(t time.Time) bool {
	return slices.ContainsFunc(all, func(r TimeRange) bool { return r.Contains(t) })
}

// Since returns the moments from t on, as ranges that are sorted and don't touch.
func (all TimeRanges) Since(t time.Time) (merged TimeRanges) {
	for _, r := range slices.SortedFunc(slices.Values(all), func(a, b TimeRange) int { return a.From.Compare(b.From) }) {
		if r.From.Before(t) {
			r.From = t
		}

		last := len(merged) - 1
		switch {
		case !r.Contains(r.From): // it's empty
		case last < 0 || !merged[last].Contains(r.From):
			merged = append(merged, r)
		case r.Until.IsZero() || !merged[last].Contains(r.Until):
			merged[last].Until = r.Until
		}
	}
	return merged
}

// A Recovery is the state of a managed database's point-in-time recovery.
type Recovery struct {
	Windows TimeRanges `json:"windows"` // the moments that it can be restored to, sorted; empty until its first base backup is complete

	Bytes    int64 `json:"bytes"`     // the size of the archive in its current volume
	MaxBytes int64 `json:"max_bytes"` // the size at which the window shrinks; 0 until that was measured

	// Offsite has the moments that the backup location alone can restore, sorted. It's empty unless that is on another machine.
	Offsite TimeRanges `json:"offsite,omitempty"`

	Problem string `json:"problem,omitempty"` // why the window doesn't grow, or has shrunk
}

// CheckMoment returns an ErrInvalid with the nearest times that work, unless the database with a unique name can be restored to at.
// The message has its times in the zone of at.
func (r Recovery) CheckMoment(name string, at time.Time) error {
	if r.Windows.Contains(at) {
		return nil
	}

	var before, after []string
	for _, w := range r.Windows {
		if w.From.After(at) {
			after = append(after, w.From.In(at.Location()).Format(MomentLayout))
		} else {
			before = []string{w.Until.In(at.Location()).Format(MomentLayout)}
		}
	}

	moment := at.Format(MomentLayout)
	switch nearest := append(before, after[:min(1, len(after))]...); len(nearest) {
	case 0:
		return WithRemedies(Invalid("%s can't be restored to %s, because it has no complete base backup yet", name, moment),
			NewRemedy("says when it has one", "database", "show", name))
	case 1:
		return Invalid("%s can't be restored to %s: the nearest time that works is %s", name, moment, nearest[0])
	default:
		return Invalid("%s can't be restored to %s, because its history has a gap there: the nearest times that work are %s",
			name, moment, strings.Join(nearest, " and "))
	}
}
