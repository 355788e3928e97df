package containerd_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/test/tier"
)

// Many containers can be started, stopped and removed concurrently.
func TestManyAtOnce(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	start(t, r, "stays", nil, "run")

	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() {
			for j := range 3 {
				guid := fmt.Sprintf("many-%d-%d", i, j)
				err := tryStart(t, r, guid, func(s *cells.Spec) { s.App = fmt.Sprintf("app-%d", i%2) }, "run")
				if err != nil {
					t.Error(err)
					return
				}

				if j > 0 {
					if _, err := r.Stop(t.Context(), guid, "SIGTERM", 30*time.Second); err != nil {
						t.Error(err)
					}
				}
				if err := r.Remove(t.Context(), guid); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	all, err := r.List(t.Context())
	if err != nil || len(all) != 1 || !all[0].Running {
		t.Errorf("got %+v, %v, want the one that was there before", all, err)
	}
	if err := r.Remove(t.Context(), "stays"); err != nil {
		t.Error(err)
	}

	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}
}

// Each mount on the host makes all later starts slower.
func TestContainersAddNoMountsToHost(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	before := openRoots()
	start(t, r, "web", nil, "run")
	if mounts, err := os.ReadFile("/proc/self/mountinfo"); err != nil || strings.Contains(string(mounts), cfg.State+"/") {
		t.Errorf("something is mounted in %s: %v\n%s", cfg.State, err, mounts)
	}
	if code, out, err := r.ExecSync(t.Context(), "web", []string{"/bin/app", "exit", "3"}); code != 3 {
		t.Errorf("exec: got %d, %q, %v, want exit code 3", code, out, err)
	}
	if n := openRoots() - before; n != 1 {
		t.Errorf("%d root file systems are pinned, want 1", n)
	}
	if err := r.Remove(t.Context(), "web"); err != nil || openRoots() != before {
		t.Errorf("after the removal: %v, and %d are pinned", err, openRoots()-before)
	}
}

// openRoots counts the root directories that this process has open.
func openRoots() (n int) {
	files, _ := filepath.Glob("/proc/self/fd/*")
	for _, f := range files {
		if target, _ := os.Readlink(f); target == "/" {
			n++
		}
	}
	return n
}

// On file systems without support for overlayfs, images are copied.
func TestWithoutOverlayfs(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	dir := t.TempDir()
	for _, d := range []string{"lower", "upper", "work", "merged"} {
		if err := os.Mkdir(filepath.Join(dir, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	merged := filepath.Join(dir, "merged")
	opts := fmt.Sprintf("lowerdir=%s/lower,upperdir=%s/upper,workdir=%s/work", dir, dir, dir)
	if err := unix.Mount("overlay", merged, "overlay", 0, opts); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := unix.Unmount(merged, 0)
		for end := time.Now().Add(30 * time.Second); err == unix.EBUSY && time.Now().Before(end); err = unix.Unmount(merged, 0) {
			runtime.GC() // closes a file that containerd forgot; see findings/containerd-open-file.sh
			time.Sleep(20 * time.Millisecond)
		}
		if err != nil {
			t.Error(err)
		}
	})

	cfg.Root = filepath.Join(merged, "containerd")
	r := open(t, cfg)
	d := describe(t, cfg, r, "native", func(s *cells.Spec) { s.User = "alice" }, "/data")
	if d.UID != 1000 || d.Owners["/data/file"] != "1000:10 -rw-r-----" {
		t.Errorf("got user %d and %v", d.UID, d.Owners)
	}

	start(t, r, "native-2", nil, "exit", "0")
	if e := wait(t, r, "native-2"); e.Code != 0 {
		t.Errorf("got %+v", e)
	}

	for _, guid := range []string{"native", "native-2"} {
		if err := r.Remove(t.Context(), guid); err != nil {
			t.Error(err)
		}
	}

	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}
}
