package cmdutil

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{ // in UTC
		"90s": "24 16:58:30", "2d": "22 17:00:00", "1d12h": "23 05:00:00", "14:30": "24 13:30:00", "9:30:05": "24 08:30:05",
		"2026-12-20": "19 23:00:00", "2026-12-20 10:00": "20 09:00:00", "2026-12-20T10:00:00Z": "20 10:00:00",
		"10m ago": "24 16:50:00", "2 hours ago": "24 15:00:00", "1 day ago": "23 17:00:00", "now": "24 17:00:00", "14:30 UTC": "24 14:30:00",
		"2026-12-20 10:00:01.123456+02": "20 08:00:01", "ago": "", "2 weeks ago": "",
		"-5m": "", "d": "", "5": "", "today": "", "25:00": "",
	} {
		got, ok := ParseTime(text, now)
		if ok != (want != "") || (ok && got.UTC().Format("02 15:04:05") != want) {
			t.Errorf("%s: got %v, %v; want %q", text, got.UTC(), ok, want)
		}
	}
}

func TestParseUntil(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{ // in UTC
		"latest": "01 00:00:00.0", "2h": "24 15:00:00.0", "14:30": "24 13:30:59.9", "14:30:05": "24 13:30:05.9",
		"2026-12-20": "20 22:59:59.9", "2026-12-20T10:00:00-02:00": "20 12:00:00.9", "2026-12-20T10:00:00.5Z": "20 10:00:00.5",
		"19:00": "", "": "", "db": "", "20261224t033000000z-manual": "", "db.data.0.20261224t033000000z": "",
	} {
		got, ok := ParseUntil(text, now)
		if ok != (want != "") || (ok && got.UTC().Format("02 15:04:05.0") != want) {
			t.Errorf("%s: got %v, %v; want %q", text, got.UTC(), ok, want)
		}
	}
}

func FuzzParseUntil(f *testing.F) {
	f.Add("2026-12-24 14:30")
	f.Add("1d12h")
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		if got, ok := ParseUntil(text, now); ok && (got.IsZero() != (text == "latest") || got.After(now.AddDate(0, 0, 1))) {
			t.Errorf("%q is %v", text, got)
		}
	})
}

// With --at 14:02, what happened at 14:02:30 must not be restored.
func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 5e8, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"14:02": "2026-12-24T14:02:00+01:00", "1s ago": "2026-12-24T17:59:59+01:00", "2026-12-24T13:02:00.9Z": "2026-12-24T14:02:00.9+01:00",
		"18:01": "", "soon": "",
	} {
		got, err := parseMoment(text, now)
		if (err != nil) != (want == "") || (err == nil && got.Format(time.RFC3339Nano) != want) {
			t.Errorf("%s: got %v and %v, want %q", text, got, err, want)
		}
	}
}
