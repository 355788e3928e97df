package diskspace

import (
	"cmp"
	"errors"
	"testing"
	"time"
)

func space(freeMB, totalMB int64) Space { return Space{Free: freeMB << 20, Total: totalMB << 20} }

func TestWhatFits(t *testing.T) {
	for _, tt := range []struct {
		name                    string
		free, total, held, more int64 // MiB
		want                    error
	}{
		{"the only owner can use most of the disk", 10_000, 100_000, 80_000, 1, nil},
		{"but not the last tenth", 9_999, 100_000, 80_000, 1, ErrFull},
		{"which is for the others", 6_000, 100_000, 4_000, 1_000, nil},
		{"the reserve is for nobody", 6_000, 100_000, 0, 1_001, ErrFull},
		{"a small disk has a small reserve", 51, 1_000, 0, 1, nil},
		{"a file system without a size", 0, 0, 1, 1, nil},
	} {
		s := space(tt.free, tt.total)
		if got := cmp.Or(s.fit(tt.more<<20), s.fair(tt.held<<20)); !errors.Is(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestWhenACleanupIsDue(t *testing.T) {
	now := time.Now()
	for _, tt := range []struct {
		name string
		last cleanup
		free int64 // MiB of 1000
		want bool
	}{
		{"plenty of room", cleanup{}, 151, false},
		{"above the threshold", cleanup{}, 150, true},
		{"nothing has changed", cleanup{now, space(100, 1000)}, 95, false},
		{"it fills up", cleanup{now, space(100, 1000)}, 90, true},
		{"it has reached the reserve", cleanup{now, space(52, 1000)}, 50, true},
		{"and stays there", cleanup{now, space(50, 1000)}, 49, false},
		{"data may have become unused", cleanup{now.Add(-retryInterval), space(100, 1000)}, 100, true},
	} {
		if got := tt.last.isDue(space(tt.free, 1000), 85, now); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
