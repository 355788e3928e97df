package retryafter

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, 7, 3, 12, 0, 0, 0, time.UTC)
	for header, want := range map[string]time.Duration{
		"0": 0, "120": 2 * time.Minute, "1.5": 1500 * time.Millisecond, "1e30": longest, "Inf": longest,
		"Fri, 03 Jul 2026 13:00:00 GMT": time.Hour, "Fri, 03 Jul 2026 11:00:00 GMT": 0,
	} {
		if got, ok := Parse(header, now); !ok || got != want {
			t.Errorf("%q: got %v and %t, want %v", header, got, ok, want)
		}
	}

	for _, header := range []string{"", "-5", "soon", "NaN"} {
		if got, ok := Parse(header, now); ok || got != 0 {
			t.Errorf("%q: got %v and %t", header, got, ok)
		}
	}
}
