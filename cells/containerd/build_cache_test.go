package containerd

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
)

func TestBuildCachesOfProjectsAreBounded(t *testing.T) {
	r := &Runtime{cfg: Config{Root: t.TempDir(), BuildCacheMB: 4, Log: slog.New(slog.DiscardHandler)}}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	layer := make([]byte, 900<<10)
	rand.Read(layer)
	dirs := map[string]string{}
	for i, project := range []string{"", "busy", "a", "b", "c", "d", "e"} {
		dir, limit, err := r.buildCache(project)
		must(errors.Join(err, os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "layer"), layer, 0o600)))
		lock, err := os.Create(filepath.Join(dir, app.BuildCacheLock))
		must(errors.Join(err, os.Chtimes(dir, time.Time{}, time.Unix(int64(i+1), 0))))
		defer lock.Close()

		dirs[project] = dir
		if project == "busy" {
			must(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
		}
		if (limit == 1) != (project != "") {
			t.Errorf("%q: got a limit of %d MiB", project, limit)
		}
	}

	want := func(full ...string) {
		t.Helper()
		for project, dir := range dirs {
			if _, err := os.Stat(filepath.Join(dir, "layer")); (err == nil) != strings.Contains(","+strings.Join(full, ",")+",", ","+project+",") {
				t.Errorf("want only %q, but %q has %v", full, project, err)
			}
		}
	}

	want("", "busy", "b", "c", "d", "e")
	if err := r.EmptyBuildCache(); !errors.Is(err, app.ErrConflict) {
		t.Errorf("got %v", err)
	}
	want("busy")

	// In a session, users can put anything into their cache.
	lock := filepath.Join(dirs["a"], app.BuildCacheLock)
	must(os.Remove(lock)) // it has stayed
	for _, file := range []string{filepath.Join(dirs["a"], "without-lock"), lock, filepath.Join(lock, "below")} {
		must(errors.Join(os.RemoveAll(lock), os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, slices.Repeat(layer, 3), 0o600)))
		_, _, err := r.buildCache("a")
		if _, gone := os.Stat(file); err != nil || gone == nil {
			t.Errorf("%s is still there, or: %v", file, err)
		}
	}
}
