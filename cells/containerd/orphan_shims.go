package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// killOrphanShims ends the shims of this installation that have no task: the spare of an earlier process that died, and
// shims whose first task that process was starting. killOrphanShims also removes the sockets that killed shims left
// behind.
func (r *Runtime) killOrphanShims() error {
	if r.server == nil {
		return nil // an external containerd takes care of its own shims
	}

	bundles, err := os.ReadDir(r.bundleDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list containers: %w", err)
	}

	used := map[string]bool{} // by address
	for _, b := range bundles {
		if address, err := shimAddressOf(filepath.Join(r.bundleDir(), b.Name())); err == nil {
			used[address] = true
		}
	}

	var errs []error
	for pid, id := range r.runningShims() {
		address, err := r.server.shimAddress(id)
		if err == nil && !used[address] {
			r.cfg.Log.Info("ending a shim that has no container", "shim", id)
			err = r.killOrphanShim(pid, id)
		}
		errs = append(errs, err)
	}

	sockets, _ := os.ReadDir(r.server.shimSockets) // missing until the first shim starts
	for _, s := range sockets {
		if path := filepath.Join(r.server.shimSockets, s.Name()); !used["unix://"+path] {
			errs = append(errs, os.RemoveAll(path))
		}
	}
	return errors.Join(errs...)
}

// runningShims returns the IDs of this installation's shims by PID.
func (r *Runtime) runningShims() map[int]string {
	found := map[int]string{}
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			continue // it has ended
		}

		args := strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
		if filepath.Base(args[0]) != shimName || flagValue(args, "-address") != r.server.address || flagValue(args, "-namespace") != namespace {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(f))); err == nil {
			found[pid] = flagValue(args, "-id")
		}
	}

	return found
}

// flagValue returns the value of a flag, or "".
func flagValue(args []string, flag string) string {
	if i := slices.Index(args, flag); i >= 0 && i+1 < len(args) {
		return args[i+1]
	}
	return ""
}

// killOrphanShim kills a shim and waits until it has ended.
func (r *Runtime) killOrphanShim(pid int, id string) error {
	if err := unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("kill shim %s: %w", id, err)
	}
	for deadline := time.Now().Add(shimCleanupTimeout); unix.Kill(pid, 0) == nil &&
		r.runningShims()[pid] == id && time.Now().Before(deadline); {
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}
