package containerd_test

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

// TestKeptFiles: what a container has written outlives it, the runtime's process and all cleaners, until RemoveKept.
func TestKeptFiles(t *testing.T) {
	tier.Integration(t)
	cfg, pull := fileRegistry(t)
	r, err := containerd.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	original := filepath.Join(t.TempDir(), "app.db")
	writeFile(t, original, "original")
	file := pull(r, original)
	file.Path = "/app.db"
	file.Writable = true

	kept := func(s *cells.Spec) {
		s.Kept = "one"
		s.Files = []cells.File{file}
		s.Volumes = []string{"/cache"}
	}

	paths := []string{"/own", "/app.db", "/cache/file"}
	for _, path := range paths {
		run(t, r, "write-"+filepath.Base(path)[:3], kept, "write", path, path)
	}

	run(t, r, "chown", kept, "chown", "/own", "7")
	if err := tryStart(t, r, "failed", func(s *cells.Spec) { kept(s); s.Args = []string{"/missing"} }); !errors.Is(err, cells.ErrCommand) {
		t.Errorf("got %v, want ErrCommand", err)
	}

	run(t, r, "collect", func(*cells.Spec) {}, "exit", "0") // removing a container that isn't kept waits for the garbage collector
	_, err = r.DeleteUnusedImages(t.Context(), cells.ImageGCPolicy{InUse: func() []string { return []string{file.Image} }})
	if left := leftovers(t, r, cfg); len(left) != 1 {
		t.Errorf("got %q left of a container that doesn't run, want only its snapshot", left)
	}
	if err := errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}

	r = open(t, cfg)
	run(t, r, "other", func(s *cells.Spec) { s.App = "other" }, "exit", "0") // would get the same IDs if they were free
	run(t, r, "read", kept, append([]string{"cat"}, paths...)...)
	if got, want := loggedOutput(t, cfg, "read"), "/own/app.db/cache/file"; got != want && got != want+"\n" {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := describe(t, cfg, r, "owner", kept, "/own").Owners["/own"]; got != "7:7 -rw-r--r--" {
		t.Errorf("got /own as %s, want it to belong to 7", got)
	}
	if used, err := r.DiskUsage(t.Context(), "owner"); used == 0 || err != nil {
		t.Errorf("got a disk usage of %d, %v", used, err)
	}
	if all, err := r.ListKept(t.Context()); err != nil || !slices.Equal(all, []string{"one"}) {
		t.Errorf("got %q, %v, want one", all, err)
	}

	if err := errors.Join(r.Remove(t.Context(), "owner"), r.RemoveKept(t.Context(), "one")); err != nil {
		t.Fatal(err)
	}
	if left := leftovers(t, r, cfg); len(left) > 0 {
		t.Errorf("got %q left after RemoveKept", left)
	}
	start(t, r, "new", kept, "cat", "/own")
	if e := wait(t, r, "new"); e.Code == 0 {
		t.Error("the files are still there after RemoveKept")
	}
}
