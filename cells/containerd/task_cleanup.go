package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/v2/core/mount"
)

// shimCleanupTimeout is how long containerd gets to clean up after a dead shim
// before we do it.
const shimCleanupTimeout = 5 * time.Second

// cleanUpTask returns once nothing is left of a task that was deleted, or whose shim is gone.
// Normally containerd cleans up by itself some time after the shim died.
func (r *Runtime) cleanUpTask(ctx context.Context, guid string) error {
	bundle, state := filepath.Join(r.bundleDir(), guid), r.runcDir()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()

	for deadline := time.Now().Add(shimCleanupTimeout); ; {
		if _, err := os.Stat(bundle); errors.Is(err, fs.ErrNotExist) {
			if _, err := os.Stat(filepath.Join(state, guid)); errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			break // runc was still creating it when containerd cleaned up
		}
		if r.server == nil || time.Now().After(deadline) {
			break
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the end of container %s: %w", guid, ctx.Err())
		case <-tick.C:
		}
	}

	return r.deleteWithRunc(ctx, guid)
}

// deleteWithRunc kills and deletes a task without containerd.
func (r *Runtime) deleteWithRunc(ctx context.Context, guid string) error {
	runc := filepath.Join(r.cfg.Bin, runcName)
	bundle := filepath.Join(r.bundleDir(), guid)
	state := r.runcDir()
	out, err := exec.CommandContext(ctx, runc, "--root", state, "delete", "--force", guid).CombinedOutput()
	if err != nil {
		return fmt.Errorf("clean up after container %s: %w: %s", guid, err, shortenRuncError(string(out)))
	}
	if err := mount.UnmountRecursive(filepath.Join(bundle, "rootfs"), 0); err != nil {
		return fmt.Errorf("clean up after container %s: %w", guid, err)
	}

	work := filepath.Join(r.cfg.Root, "io.containerd.runtime.v2.task", namespace, guid)
	if err := errors.Join(os.RemoveAll(work), os.RemoveAll(bundle)); err != nil {
		return fmt.Errorf("clean up after container %s: %w", guid, err)
	}
	return nil
}
