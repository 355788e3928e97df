package apps

import (
	"testing"
	"time"
)

func TestParseLogTime(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{ // in UTC
		"90s": "24 16:58:30", "2d": "22 17:00:00", "1d12h": "23 05:00:00", "14:30": "24 13:30:00", "9:30:05": "24 08:30:05",
		"2026-12-20": "19 23:00:00", "2026-12-20 10:00": "20 09:00:00", "2026-12-20T10:00:00Z": "20 10:00:00",
		"-5m": "", "d": "", "5": "", "today": "", "25:00": "",
	} {
		got, ok := parseLogTime(text, now)
		if ok != (want != "") || (ok && got.UTC().Format("02 15:04:05") != want) {
			t.Errorf("%s: got %v, %v; want %q", text, got.UTC(), ok, want)
		}
	}
}
