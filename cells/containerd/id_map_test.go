package containerd_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"lattice/cells"
	"lattice/test/tier"
)

// TestHighIDs: an image, a volume and the app itself can use all IDs that programs know.
func TestHighIDs(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	want := map[string]string{
		"/big": "1000660000:1000660000 drwx------", "/big/file": "1000660000:0 -rw-------", "/big/nobody": "65534:65534 -rw-------",
		"/big/next": "65536:100000 -rw-------", "/big/last": "2147483647:4294967294 -rw-------",
	}
	user := func(mounts ...cells.Mount) func(*cells.Spec) {
		return func(s *cells.Spec) { s.User, s.Mounts = "1000660000:0", mounts }
	}

	expect := func(guid string, change func(*cells.Spec)) {
		t.Helper()
		if d := describe(t, cfg, r, guid, change, "/big"); !maps.Equal(d.Owners, want) {
			t.Errorf("%s: got %v, want %v", guid, d.Owners, want)
		}
	}

	expect("image", user())
	run(t, r, "reads", user(), "cat", "/big/file")
	run(t, r, "writes", user(), "write", "/big/file", "x")
	run(t, r, "gives", nil, "chown", "/big/file", "2000000000")

	// Files in a volume have the same owners for the next app.
	data := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}
	volume := cells.Mount{Dir: data, Path: "/big"}
	for _, app := range []string{"web", "other"} {
		expect("volume-"+app, func(s *cells.Spec) {
			user(volume)(s)
			s.App = app
		})
	}
	if got := owner(t, filepath.Join(data, "file")); got != "1000660000:0" {
		t.Errorf("on the disk it belongs to %s", got)
	}

	// So do those in a volume of the image that a named one inherits.
	kept := filepath.Join(t.TempDir(), "kept")
	if err := os.Mkdir(kept, 0o755); err != nil {
		t.Fatal(err)
	}
	start(t, r, "own", func(s *cells.Spec) { s.Volumes = []string{"/big"} }, "exit", "0")
	wait(t, r, "own")
	if err := errors.Join(r.RemoveIDOwner(t.Context(), "own"), r.Remove(t.Context(), "own")); err != nil {
		t.Error(err)
	}
	expect("kept", user(cells.Mount{Dir: kept, Path: "/big"}))
}
