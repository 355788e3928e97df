package containerd_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

// withMounts sets the app and mounts of a container.
func withMounts(app string, mounts ...cells.Mount) func(*cells.Spec) {
	return func(s *cells.Spec) { s.App, s.Mounts = app, mounts }
}

// run starts a container, expects exit code 0, and removes it.
func run(t *testing.T, r *containerd.Runtime, guid string, change func(*cells.Spec), args ...string) {
	t.Helper()
	start(t, r, guid, change, args...)
	if e := wait(t, r, guid); e.Code != 0 {
		t.Errorf("%s %v: exit code %d", guid, args, e.Code)
	}
	if err := r.Remove(t.Context(), guid); err != nil {
		t.Error(err)
	}
}

func owner(t *testing.T, path string) string {
	t.Helper()
	st, err := os.Stat(path)
	if err != nil {
		return err.Error()
	}
	s := st.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", s.Uid, s.Gid)
}

// TestMounts: a container owns the files in its mounts regardless of its user
// IDs, and they survive the container.
func TestMounts(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	dir := t.TempDir()
	volume := func(name string) string {
		d := filepath.Join(dir, name)
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
		return d
	}

	data := volume("data")
	// The image contains /data/file, which belongs to one of its users.
	d := describe(t, cfg, r, "first", withMounts("web", cells.Mount{Dir: data, Path: "/data"}), "/data")
	if d.Owners["/data/file"] != "1000:10 -rw-r-----" {
		t.Errorf("an empty volume is not filled from the image: %v", d.Owners)
	}
	if got := owner(t, filepath.Join(data, "file")); got != "1000:10" {
		t.Errorf("on the disk it belongs to %s", got)
	}
	if err := r.Remove(t.Context(), "first"); err != nil {
		t.Fatal(err)
	}

	// Another app has different host IDs, but still owns the files.
	other := withMounts("other", cells.Mount{Dir: data, Path: "/data"})
	run(t, r, "second", other, "write", "/data/by-root", "here")
	if got := owner(t, filepath.Join(data, "by-root")); got != "0:0" {
		t.Errorf("what root wrote belongs to %s on the disk", got)
	}
	run(t, r, "third", other, "cat", "/data/by-root", "/data/file")

	start(t, r, "readonly", withMounts("web", cells.Mount{Dir: data, Path: "/data", ReadOnly: true}), "write", "/data/more", "x")
	if e := wait(t, r, "readonly"); e.Code != 1 {
		t.Errorf("write to a read-only volume: exit code %d", e.Code)
	}
	if out := outputReader(t, cfg, "readonly", "\n"); !strings.Contains(out, "read-only file system") {
		t.Errorf("got %s", out)
	}

	// Where the image has nothing, a new volume belongs to the app's user.
	own := volume("own")
	run(t, r, "own", func(s *cells.Spec) {
		s.App = "web"
		s.User = "1000:10"
		s.Mounts = []cells.Mount{{Dir: own, Path: "/new/own"}}
	}, "write", "/new/own/file", "x")
	if got := owner(t, own) + " " + owner(t, filepath.Join(own, "file")); got != "1000:10 1000:10" {
		t.Errorf("the new volume and its file belong to %s", got)
	}

	// Nested volumes, at paths that don't exist in the image.
	run(t, r, "nested",
		withMounts("web", cells.Mount{Dir: volume("outer"), Path: "/new/outer"}, cells.Mount{Dir: volume("inner"), Path: "/new/outer/inner"}),
		"write", "/new/outer/inner/file", "x")
	if got := owner(t, filepath.Join(dir, "inner/file")); got != "0:0" {
		t.Errorf("the file in the nested volume belongs to %s", got)
	}
	if err := r.Remove(t.Context(), "readonly"); err != nil {
		t.Error(err)
	}
	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}
}

// TestSharedMounts: containers of two apps use a volume at the same time. The image of the
// second one fills it, and the first one sees the files.
func TestSharedMounts(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	data := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}

	mount := func(path string) cells.Mount { return cells.Mount{Dir: data, Path: path, Shared: true} }
	start(t, r, "first", withMounts("web", mount("/new")), "run")
	run(t, r, "second", withMounts("other", mount("/data")), "write", "/data/by-root", "here")

	out, errs, code := runToEnd(t, execIn(t, r, "first", cells.Command{Args: []string{"/bin/app", "cat", "/new/file", "/new/by-root"}}), nil)
	if code != 0 || !strings.Contains(out, "here") {
		t.Errorf("the first container reads %q, exit code %d: %s", out, code, errs)
	}
	if err := r.Remove(t.Context(), "first"); err != nil {
		t.Error(err)
	}
}

// TestMountsWithoutIDMaps: if the file system doesn't support id-mapped mounts,
// the owners of the files are changed for each container.
func TestMountsWithoutIDMaps(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	dir := t.TempDir()
	if err := unix.Mount("ramfs", dir, "ramfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})

	data := filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}

	seen := map[string]bool{}
	for i, app := range []string{"web", "other"} {
		guid := fmt.Sprint("chown-", i)
		d := describe(t, cfg, r, guid, withMounts(app, cells.Mount{Dir: data, Path: "/data"}), "/data")
		if d.Owners["/data/file"] != "1000:10 -rw-r-----" {
			t.Errorf("%s: %v", app, d.Owners)
		}

		seen[owner(t, filepath.Join(data, "file"))] = true
		if err := r.Remove(t.Context(), guid); err != nil {
			t.Error(err)
		}
		run(t, r, guid+"-w", withMounts(app, cells.Mount{Dir: data, Path: "/data"}), "write", "/data/by-root", app)
	}

	if len(seen) != 2 || seen["1000:10"] {
		t.Errorf("owners on the disk: %v, want two different ranges", seen)
	}
}

// TestPrivileged checks that a privileged container is not isolated from its
// host.
func TestPrivileged(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	data := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}

	d := describe(t, cfg, r, "privileged", func(s *cells.Spec) {
		s.Privileged = true
		s.Mounts = []cells.Mount{{Dir: data, Path: "/data"}}
	}, "/data", "/dev/null", "/dev/loop-control")

	if f := strings.Fields(d.UIDMap); len(f) != 3 || f[0] != "0" || f[1] != "0" {
		t.Errorf("its users are %q on the host", d.UIDMap)
	}
	for _, want := range []string{"Seccomp:\t0", "NoNewPrivs:\t0"} {
		if !strings.Contains(d.Status, want) {
			t.Errorf("its status does not contain %s", want)
		}
	}

	if d.Owners["/data/file"] != "1000:10 -rw-r-----" {
		t.Errorf("its volume: %v", d.Owners)
	}
	if err := r.Remove(t.Context(), "privileged"); err != nil {
		t.Error(err)
	}

	// The next container of the same app is isolated again.
	if d := describe(t, cfg, r, "usual", nil); strings.HasPrefix(d.UIDMap, "0 0 ") ||
		strings.Contains(strings.Join(strings.Fields(d.UIDMap), " "), "0 0 ") {
		t.Errorf("its users are %q on the host", d.UIDMap)
	}
	if err := r.Remove(t.Context(), "usual"); err != nil {
		t.Error(err)
	}

	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}
}

// TestNoKeyrings: the kernel allows 200 keys per user, so instances must not
// create any.
func TestNoKeyrings(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	for i := range 2 {
		start(t, r, fmt.Sprint("key-", i), nil, "run")
	}

	d := describe(t, cfg, r, "key-3", nil)
	base := strings.Fields(d.UIDMap)[1]
	b, err := os.ReadFile("/proc/key-users")
	if err != nil {
		t.Skip("this kernel has no keys")
	}

	for line := range strings.Lines(string(b)) {
		if user, _, _ := strings.Cut(strings.TrimSpace(line), ":"); user == base {
			t.Errorf("three instances have keys: %s", line)
		}
	}
}

func TestTheNextContainerInheritsVolumesThatPredateNamedOnes(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	own := func(s *cells.Spec) { s.Volumes = []string{"/data"} }

	for name, successor := range map[string]func(*cells.Spec){
		"own":   own,
		"named": func(s *cells.Spec) { s.Mounts = []cells.Mount{{Dir: t.TempDir(), Path: "/data"}} },
	} {
		start(t, r, "old-"+name, own, "write", "/data/new", "text")
		wait(t, r, "old-"+name)
		if err := errors.Join(r.RemoveIDOwner(t.Context(), "old-"+name), r.Remove(t.Context(), "old-"+name)); err != nil {
			t.Fatal(err)
		}

		got := describe(t, cfg, r, "next-"+name, successor, "/data").Owners
		if got["/data"] != "1000:1000 drwxr-x---" || got["/data/file"] != "1000:10 -rw-r-----" || got["/data/new"] == "" {
			t.Errorf("%s: the next container sees %v", name, got)
		}
		if got := describe(t, cfg, r, "later-"+name, own, "/data").Owners; got["/data/new"] != "" {
			t.Errorf("%s: a later container sees %v", name, got)
		}
	}
}
