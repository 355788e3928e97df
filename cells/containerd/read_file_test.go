package containerd_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

func TestReadFile(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	start(t, r, "results", func(s *cells.Spec) { s.Volumes, s.User = []string{"/data"}, "root" }, "results")
	if e := wait(t, r, "results"); e.Code != 5 {
		t.Fatalf("%+v", e)
	}

	reads(t, r)
	if e := wait(t, r, "results"); e.Code != 5 {
		t.Errorf("the exit status is lost: %+v", e)
	}
	if err := r.Remove(t.Context(), "results"); err != nil {
		t.Error(err)
	}
	if _, err := r.ReadFile(t.Context(), "results", "/out/plain", 100); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("removed container: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(cfg.Root, "mounts", "*")); len(left) > 0 {
		t.Errorf("mounts left behind: %v", left)
	}
}

// reads reads all kinds of files.
func reads(t *testing.T, r *containerd.Runtime) {
	t.Helper()
	for _, tt := range []struct {
		path string
		want string
		err  error
	}{
		{"/out/plain", "plain", nil},
		{"out/../out/plain", "plain", nil},
		{"/out/relative", "plain", nil},
		{"/out/absolute", "plain", nil},
		{"/data/volume", "volume", nil},
		{"/out/covered", "volume", nil},
		{"/out/nowhere", "", app.ErrNotFound},
		{"/nothing", "", app.ErrNotFound},
		{"/out/plain/below", "", app.ErrNotFound},
		{"/out/dir", "", app.ErrInvalid},
		{"/out/pipe", "", app.ErrInvalid},
	} {
		got, err := r.ReadFile(t.Context(), "results", tt.path, 6)
		if string(got) != tt.want || !errors.Is(err, tt.err) || (err == nil) != (tt.err == nil) {
			t.Errorf("%s: got %q, %v, want %q, %v", tt.path, got, err, tt.want, tt.err)
		}
	}

	if _, err := r.ReadFile(t.Context(), "results", "/data/volume", 5); !errors.Is(err, app.ErrInvalid) ||
		!strings.HasPrefix(err.Error(), "/data/volume is too large: 6 bytes") {
		t.Errorf("too large: %v", err)
	}

	ours, err := os.ReadFile("/etc/passwd")
	if err != nil {
		t.Fatal(err)
	}

	theirs, err := r.ReadFile(t.Context(), "results", "/out/outside", 1<<20)
	if err != nil || string(theirs) == string(ours) || !strings.Contains(string(theirs), "alice") {
		t.Errorf("a link out of the container: got %q, %v", theirs, err)
	}

	for _, path := range []string{"/out/loop", "/out/disk"} {
		if got, err := r.ReadFile(t.Context(), "results", path, 10); err == nil {
			t.Errorf("%s: got %q", path, got)
		}
	}
}

func TestReadFileAfterRestart(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r, err := containerd.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	start(t, r, "results", func(s *cells.Spec) { s.Volumes, s.User = []string{"/data"}, "root" }, "results")
	wait(t, r, "results")
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	reads(t, open(t, cfg))
}
