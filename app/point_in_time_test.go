package app

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func atMinute(n int) time.Time { return time.Date(2027, 1, 5, 14, n, 0, 0, time.UTC) }

// TestTimeRangesSince compares the merged ranges with their parts, minute by minute.
func TestTimeRangesSince(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var all TimeRanges
		for range random.IntN(5) {
			r := TimeRange{From: atMinute(random.IntN(20)), Until: atMinute(random.IntN(20))}
			if random.IntN(8) == 0 {
				r.Until = time.Time{}
			}
			all = append(all, r)
		}

		before := slices.Clone(all)
		since := atMinute(random.IntN(10))
		merged := all.Since(since)
		for minute := range 22 {
			if at := atMinute(minute); merged.Contains(at) != (all.Contains(at) && !at.Before(since)) {
				t.Fatalf("%v since %v is %v, which is wrong about %v", all, since, merged, at)
			}
		}
		for i := 1; i < len(merged); i++ {
			if merged[i-1].Until.IsZero() || !merged[i].From.After(merged[i-1].Until) {
				t.Fatalf("%v isn't sorted, or overlaps", merged)
			}
		}
		if !slices.Equal(all, before) {
			t.Fatalf("%v was changed to %v", before, all)
		}
	}
}

func TestCheckMoment(t *testing.T) {
	withGaps := TimeRanges{{atMinute(5), atMinute(10)}, {atMinute(20), atMinute(25)}, {From: atMinute(30)}}
	for _, c := range []struct {
		windows TimeRanges
		minute  int
		want    string
	}{
		{withGaps, 5, "<nil>"},
		{withGaps, 10, "<nil>"},
		{withGaps, 59, "<nil>"},
		{withGaps, 4, "to 2027-01-05T15:04:00+01:00: the nearest time that works is 2027-01-05T15:05:00+01:00"},
		{withGaps, 11, "are 2027-01-05T15:10:00+01:00 and 2027-01-05T15:20:00+01:00"},
		{withGaps, 26, "are 2027-01-05T15:25:00+01:00 and 2027-01-05T15:30:00+01:00"},
		{withGaps[:2], 26, "the nearest time that works is 2027-01-05T15:25:00+01:00"},
		{nil, 1, "no complete base backup"},
	} {
		err := Recovery{Windows: c.windows}.CheckMoment("db", atMinute(c.minute).In(time.FixedZone("", 3600)))
		if !strings.Contains(fmt.Sprint(err), c.want) || (err != nil && !errors.Is(err, ErrInvalid)) {
			t.Errorf("minute %d: got %v, want %q", c.minute, err, c.want)
		}
	}
}
