package app_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"lattice/app"
)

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
