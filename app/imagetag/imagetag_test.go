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
		{"4.x", "4.0.1-ls230", "4.0.0-ls240 4.0.1-ls230 4.0.2-ls231 4.0.3 4.0.4-develop-ls9", "4.0.2-ls231"},
		{"4.x", "4.0.1-ls99", "4.0.1-ls98 4.0.1-ls99 4.0.1-ls100", "4.0.1-ls100"},
		{"4.x", "4.0.1-ls99", "4.0.1-ls98", ""},
		{"4.x", "4.0.1", "4.0.1 4.0.2-ls231", "4.0.1"},
		{"4.x-ls", "latest", "4.0.2-ls231 4.0.3", "4.0.2-ls231"},
		{"5.x", "5.1.2-r3-ls411", "5.1.4-r0-ls412", "5.1.4-r0-ls412"},
		{"1.x", "1.41.3-a0bfb8370-ls250", "1.41.4-630c9f557-ls251", "1.41.4-630c9f557-ls251"},
		{"17.x", "17.2.0-debian-12-r9", "17.3.0-debian-12-r0 17.4.0-debian-13-r0", "17.3.0-debian-12-r0"},
		{"2.x", "2.1-pg16", "2.1-pg16 2.2-pg17", "2.1-pg16"},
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

func TestLeftOut(t *testing.T) {
	tags := strings.Fields("1.2 1.2-pg16 1.2-pg17 1.3-pg17 1.4-pg18 1.5-rc1 2.0-pg18")
	for newest, want := range map[string]string{"1.2-pg16": "1.4-pg18", "1.4-pg18": "", "1.2": ""} {
		if got := imagetag.LeftOut("1.x", newest, tags); got != want {
			t.Errorf("after %s: got %q, want %q", newest, got, want)
		}
	}
}

func TestWithout(t *testing.T) {
	tags := strings.Fields("5.1 5.2 14.1 14.2 latest")
	for unsuitable, want := range map[string]string{"14.2": "5.1 5.2 latest", "5.2": "5.1 14.1 14.2 latest"} {
		if got := strings.Join(imagetag.Without(tags, unsuitable, "5.1"), " "); got != want {
			t.Errorf("without %s: got %q, want %q", unsuitable, got, want)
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
