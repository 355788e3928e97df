package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/cgroups/v3"
	"golang.org/x/sys/unix"

	"lattice/internal/backoff"
)

const (
	cgroupMount = "/sys/fs/cgroup"
	cgroupRoot  = "lattice" // parent of all cgroups that lattice creates

	prewarmInterval = 5 * time.Millisecond // shorter than a grace period
	prewarmMoves    = 8                    // until runc has come that far
)

// cgroupV2 reports whether the host only uses cgroups v2 (the unified
// hierarchy).
func cgroupV2() bool {
	return cgroups.Mode() == cgroups.Unified
}

// cgroupFile returns the path of a file in the container's cgroup. With cgroups
// v1, the file belongs to the given controller. An empty guid stands for the parent of all containers.
func (r *Runtime) cgroupFile(guid, controller, name string) string {
	if cgroupV2() {
		controller = ""
	}
	return filepath.Join(cgroupMount, controller, cgroupRoot, r.id, guid, name)
}

// readCgroupFile returns the content of a cgroup's file. Every container has several of them read every few seconds, and
// os.ReadFile needs three times as many system calls, because it offers the file to Go's poller.
func readCgroupFile(file string) (string, error) {
	fd, err := unix.Open(file, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: file, Err: err}
	}
	defer unix.Close(fd)

	var content strings.Builder
	var buf [4096]byte
	for {
		n, err := unix.Read(fd, buf[:])
		if err != nil {
			return "", &fs.PathError{Op: "read", Path: file, Err: err}
		}
		if n == 0 {
			return content.String(), nil
		}
		content.Write(buf[:n])
	}
}

// cgroupField returns a number from a file with lines of the form "KEY VALUE".
func cgroupField(file, key string) (int64, error) {
	content, err := readCgroupFile(file)
	if err != nil {
		return 0, err
	}

	for line := range strings.Lines(content) {
		if k, v, ok := strings.Cut(line, " "); ok && k == key {
			return strconv.ParseInt(strings.TrimSpace(v), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no %s", file, key)
}

func cgroupNumber(file string) (int64, error) {
	content, err := readCgroupFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(content), 10, 64)
}

// removeCgroup deletes what is left of the container's cgroup in all
// hierarchies.
func (r *Runtime) removeCgroup(guid string) error {
	defer r.usages.forget(guid)
	defer r.listeners.forget(guid)
	return removeCgroupDirs(filepath.Join(cgroupRoot, r.id, guid))
}

// removeCgroupParents deletes the parent cgroups after the last container is
// gone. Parents that others still use are kept.
func (r *Runtime) removeCgroupParents() {
	for _, dir := range []string{filepath.Join(cgroupRoot, r.id), cgroupRoot} {
		_ = removeCgroupDirs(dir) // fails while in use; the last user deletes it
	}
}

func removeCgroupDirs(dir string) error {
	roots := []string{cgroupMount}
	if !cgroupV2() {
		entries, err := os.ReadDir(cgroupMount)
		if err != nil {
			return err
		}

		roots = roots[:0]
		for _, e := range entries {
			if e.IsDir() {
				roots = append(roots, filepath.Join(cgroupMount, e.Name()))
			}
		}
	}

	var errs []error
	for _, root := range roots {
		if err := os.Remove(filepath.Join(root, dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// prewarmCgroups repeatedly moves this process into its current cgroup for a moment. After a pause, the first move of
// any process waits 10 to 30 ms for an RCU grace period, and moves that follow soon don't. So the wait is over by the
// time runc moves a new container.
func (r *Runtime) prewarmCgroups(ctx context.Context) {
	if !r.prewarming.TryLock() {
		return
	}
	defer r.prewarming.Unlock()

	own, _ := os.ReadFile("/proc/self/cgroup")
	dir, ok := cgroupDir(string(own), cgroupV2())
	ok = ok && cgroupHasProcess(dir, os.Getpid()) // in a container, the mount may have another root than our namespace
	for i := 0; ok && i < prewarmMoves; i++ {     // after an error, runc just has to wait
		ok = os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte("0"), 0) == nil && backoff.Sleep(ctx, prewarmInterval)
	}
}

// cgroupDir returns the directory of a process's cgroup, given the content of /proc/PID/cgroup. With cgroups v1, the
// directory is in the pids controller's hierarchy.
func cgroupDir(list string, v2 bool) (dir string, ok bool) {
	byController, path, err := cgroups.ParseCgroupFromReaderUnified(strings.NewReader(list))
	controller := ""
	if !v2 {
		controller = "pids"
		path = byController[controller]
	}

	outsideNamespace := strings.HasPrefix(path, "/..")
	if err != nil || path == "" || outsideNamespace {
		return "", false
	}
	return filepath.Join(cgroupMount, controller, path), true
}

// cgroupHasProcess reports whether a process is in the cgroup with the directory dir.
func cgroupHasProcess(dir string, pid int) bool {
	pids, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	return err == nil && slices.Contains(strings.Fields(string(pids)), strconv.Itoa(pid))
}
