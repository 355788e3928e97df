package app_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/imagetag"
)

func TestNewestTag(t *testing.T) {
	const nginx = "1 1-alpine 1.10 1.10.0 1.10.2 1.10.2-alpine 1.11.0-rc1 1.9 1.9.15 1.9.15-alpine 2.0.0 20240101 latest 1.x"
	for _, tt := range []struct{ pattern, current, tags, want string }{
		{"1.x", "1.9.15", nginx, "1.10.2"},
		{"1.x", "1.9", nginx, "1.10"},
		{"1.x", "1.10", nginx, "1.10"},
		{"1.x", "1", nginx, "1.10.2"},
		{"1.*", "latest", nginx, "1.10.2"},
		{"1.9.x", "1.9.1", nginx, "1.9.15"},
		{"1.x", "1.9.15-alpine", nginx, "1.10.2-alpine"},
		{"1.x-alpine", "alpine", nginx, "1.10.2-alpine"},
		{"x", "1.9.15", nginx, "2.0.0"},
		{"x", "20230101", nginx, "20240101"},
		{"1.x", "2.0.0", nginx, ""},
		{"1.x", "1.12.0", nginx, ""},
		{"3.x", "1.9", nginx, ""},
		{"1.x", "1.0", "1.0 1.1.0", "1.1.0"},
		{"1.x", "v1.0.0", "1.1.0 v1.1.0", "v1.1.0"},
		{"v1.x", "1.0.0", "1.1.0 v1.1.0", "1.1.0"},
	} {
		tags := strings.Fields(tt.tags)
		for range 2 {
			if got := imagetag.Newest(tt.pattern, tt.current, tags); got != tt.want {
				t.Errorf("%s from %s: got %q, want %q", tt.pattern, tt.current, got, tt.want)
			}
			slices.Reverse(tags)
		}
	}
}

func FuzzFollow(f *testing.F) {
	f.Add("1.x", "1.2", "1.3-a", "Mon-Fri 22:00-02:00 UTC")
	f.Add("v*-", "", "99999999999999999999", ": :")
	f.Fuzz(func(t *testing.T, pattern, current, tag, window string) {
		if w, err := app.ParseWindow(window); err == nil {
			w.IsOpen(time.Unix(0, 0))
		}
		if !imagetag.IsPattern(pattern) {
			return
		}
		if got := imagetag.Newest(pattern, current, []string{tag}); got != "" && imagetag.Newest(pattern, got, []string{got}) != got {
			t.Errorf("%s leads to %s, but doesn't stay there", pattern, got)
		}
	})
}

func TestWindow(t *testing.T) {
	for _, tt := range []struct {
		window, at string // 2026-07-03 is a Friday
		want       bool
	}{
		{"", "2026-07-03 12:00", true},
		{"02:00-04:00", "2026-07-03 02:00", true},
		{"02:00-04:00", "2026-07-03 04:00", false},
		{"02:00-04:00 Europe/Berlin", "2026-07-03 00:30", true},
		{"02:00-04:00 Europe/Berlin", "2026-01-03 00:30", false},
		{"Mon-Fri 22:00-02:00", "2026-07-04 01:59", true},
		{"Mon-Fri 22:00-02:00", "2026-07-04 22:30", false},
		{"Mon-Fri 22:00-02:00", "2026-07-06 01:00", false},
		{"Fri-Mon,wed 00:00-24:00", "2026-07-05 23:59", true},
		{"Fri-Mon,wed 00:00-24:00", "2026-07-07 00:00", false},
	} {
		w, err := app.ParseWindow(tt.window)
		at, _ := time.Parse("2006-01-02 15:04", tt.at)
		if err != nil || w.IsOpen(at) != tt.want {
			t.Errorf("%q at %s: got %v, %v", tt.window, tt.at, w.IsOpen(at), err)
		}
	}
}

func TestInvalidFollow(t *testing.T) {
	for _, f := range []app.Follow{
		{Tags: "1.2"}, {Tags: "x.1"}, {Tags: "^1"}, {Tags: "1.x-a\x10"}, {Tags: "1.x-a b"}, {Notify: true},
		{Tags: "tag", Interval: app.Duration(time.Second)}, {Tags: "tag", Window: "night"}, {Tags: "tag", Window: "25:00-26:00"},
		{Tags: "tag", Window: "Mo 01:00-02:00"}, {Tags: "tag", Window: "01:00-02:00 Mars"}, {Tags: "tag", Window: "01:00-02:00 Local"},
	} {
		if err := f.Validate(); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%#v: got %v", f, err)
		}
	}
}

func TestOnlyTheLastRollbacksAreRemembered(t *testing.T) {
	version := func(n int) *app.App { return &app.App{Spec: app.Spec{Image: "db:1", Digest: fmt.Sprint("sha256:", n)}} }
	var s app.FollowStatus
	for n := 1; n <= 21; n++ {
		s = s.AfterChange(version(n), version(0), true, time.Time{})
	}
	s = s.AfterChange(version(0), version(7), false, time.Time{}) // a user has asked for it
	for n, want := range map[int]bool{0: false, 1: false, 2: true, 7: false, 21: true} {
		if _, got := s.RolledBackAt(version(n).Digest); got != want {
			t.Errorf("version %d: got %v", n, got)
		}
	}
}
