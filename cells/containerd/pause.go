package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// Containers are frozen straight through their cgroups. Unlike containerd's pause, that starts no program, so thawing takes
// microseconds, and there is no second state that could disagree with the kernel's.

// Delays between two looks at a cgroup that is freezing.
const (
	minFreezeRetry = time.Millisecond
	maxFreezeRetry = 50 * time.Millisecond
)

// A freezer is the interface of a cgroup's freezer, in version 1 or 2.
type freezer struct {
	control, freeze, thaw string // a file, and what to write to it
	state, frozen         string // a file, and a line of it once all processes are frozen
}

func (r *Runtime) freezerOf(guid string) freezer {
	if cgroupV2() {
		return freezer{r.cgroupFile(guid, "", "cgroup.freeze"), "1", "0", r.cgroupFile(guid, "", "cgroup.events"), "frozen 1\n"}
	}
	state := r.cgroupFile(guid, "freezer", "freezer.state")
	return freezer{state, "FROZEN", "THAWED", state, "FROZEN\n"}
}

// IsFrozen implements cells.Sleeper.
func (r *Runtime) IsFrozen(guid string) bool {
	f := r.freezerOf(guid)
	state, _ := os.ReadFile(f.state) // without one, there is no container
	return strings.Contains(string(state), f.frozen)
}

// Pause freezes all processes of a container.
func (r *Runtime) Pause(ctx context.Context, guid string) error {
	f := r.freezerOf(guid)
	wait := backoff.Backoff{First: minFreezeRetry, Longest: maxFreezeRetry}

	for attempt := 1; ; attempt++ {
		// With version 1, writing again catches the processes that were just being started.
		err := writeCgroup(f.control, f.freeze)
		switch {
		case r.hasEnded(guid):
			return errors.Join(fmt.Errorf("container %s: %w", guid, app.ErrNotFound), r.thaw(guid))
		case err != nil:
			return fmt.Errorf("pause container %s: %w", guid, err)
		case r.IsFrozen(guid):
			return nil
		}

		// Version 1 can also get stuck, with a process that waits for a frozen one. A short thaw lets both go on.
		if !cgroupV2() && attempt%20 == 0 {
			_ = writeCgroup(f.control, f.thaw) // the next write reports errors
		}
		if !wait.Sleep(ctx) {
			return fmt.Errorf("pause container %s: one of its processes is busy in the kernel", guid)
		}
	}
}

// Resume undoes Pause. Resuming a container that isn't paused is not an error.
func (r *Runtime) Resume(_ context.Context, guid string) error {
	ended := r.hasEnded(guid)
	if err := r.thaw(guid); err != nil || !ended {
		return err
	}
	return fmt.Errorf("container %s: %w", guid, app.ErrNotFound)
}

// hasEnded reports whether a container is known to have no processes.
func (r *Runtime) hasEnded(guid string) bool {
	if _, err := os.Stat(r.freezerOf(guid).control); errors.Is(err, fs.ErrNotExist) {
		_, err := os.Stat(r.cgroupFile(guid, "pids", "cgroup.procs")) // the kernel may just lack the freezer
		return errors.Is(err, fs.ErrNotExist)
	}
	count, err := cgroupNumber(r.cgroupFile(guid, "pids", "pids.current"))
	return err == nil && count == 0
}

// thaw is Resume for a container that may have ended.
func (r *Runtime) thaw(guid string) error {
	f := r.freezerOf(guid)
	if err := writeCgroup(f.control, f.thaw); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENODEV) {
		return fmt.Errorf("resume container %s: %w", guid, err)
	}

	if cgroupV2() { // undoes reclaimV2; pages in swap stay there until they are needed
		if limit, err := cgroupNumber(r.cgroupFile(guid, "", "memory.max")); err == nil && limit > 0 {
			_ = writeCgroup(r.cgroupFile(guid, "", "memory.swap.max"), "0") // the kernel may lack the file
		}
	}
	r.ClearAlarm(guid)
	return nil
}
