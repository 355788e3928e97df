package imagetag_test

import (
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
