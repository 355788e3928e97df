package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/cells"
)

const (
	reclaimStep = 4 << 20 // bytes; Linux 6.1 finishes a write to memory.reclaim in spite of signals, and waking waits for that
)

var _ cells.Sleeper = (*Runtime)(nil)

// ClearAlarm implements cells.Sleeper.
func (r *Runtime) ClearAlarm(guid string) {
	r.dismissWaker(guid)
	_ = os.Remove(r.wakerFIFO(guid)) // usually there is none, and a leftover does no harm
}

// wakerFIFO returns the path of a FIFO that exists from SetAlarm to ClearAlarm. Writing to it ends the container's waker.
func (r *Runtime) wakerFIFO(guid string) string { return filepath.Join(r.cfg.State, "wakers", guid) }

// SetAlarm implements cells.Sleeper. SetAlarm starts a waker, a small process that thaws the container; see cells/init.
func (r *Runtime) SetAlarm(guid string, alarm *os.File) error {
	f := r.freezerOf(guid)
	path := r.wakerFIFO(guid)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	control, err := os.OpenFile(f.control, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer control.Close()

	_ = os.Remove(path + ".new") // only there after a crash
	if err := unix.Mkfifo(path+".new", 0o600); err != nil {
		return err
	}

	dismissal, err := os.OpenFile(path+".new", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer dismissal.Close()

	cmd := exec.Command(filepath.Join(r.cfg.Bin, initName), "-wake", f.thaw)
	cmd.Dir = "/"
	cmd.Env = []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.ExtraFiles = []*os.File{dismissal, control}

	if alarm != nil {
		if alarm, err = duplicate(alarm); err != nil {
			return err
		}
		defer alarm.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, alarm)
	}

	if _, err := cmd.StdinPipe(); err != nil { // stays open until it has ended, or this process has
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	go cmd.Wait()
	r.dismissWaker(guid)
	return os.Rename(path+".new", path)
}

// duplicate returns another handle of f that can be given to a process without making f blocking.
func duplicate(f *os.File) (other *os.File, err error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, err
	}

	closed := raw.Control(func(fd uintptr) {
		var n int
		if n, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0); err == nil {
			other = os.NewFile(uintptr(n), f.Name())
		}
	})
	return other, errors.Join(closed, err)
}

func (r *Runtime) dismissWaker(guid string) {
	if fifo, err := os.OpenFile(r.wakerFIFO(guid), os.O_WRONLY|unix.O_NONBLOCK, 0); err == nil { // otherwise it has ended
		_, _ = fifo.Write([]byte{0})
		fifo.Close()
	}
}

// Reclaim implements cells.Sleeper.
func (r *Runtime) Reclaim(ctx context.Context, guid string) (swapped bool, err error) {
	var host unix.Sysinfo_t
	if err := unix.Sysinfo(&host); err != nil || host.Freeswap == 0 { // dropping its cached files would only make it wake slowly
		return false, err
	}
	if cgroupV2() {
		err = r.reclaimV2(ctx, guid)
	} else {
		err = writeInterruptibly(ctx, r.cgroupFile(guid, "memory", "memory.force_empty"), "0")
	}

	switch {
	case errors.Is(err, fs.ErrNotExist) && r.IsFrozen(guid): // before Linux 5.19; the kernel swaps it out when it needs the memory
		return false, nil
	case err != nil && !errors.Is(err, unix.EAGAIN): // that one means less than all of it, which is usual
		return false, fmt.Errorf("reclaim the memory of container %s: %w", guid, err)
	}
	return true, nil
}

// reclaimV2 lets the container use swap until it is thawed, and moves its memory there.
func (r *Runtime) reclaimV2(ctx context.Context, guid string) error {
	// What stays in swap after waking doesn't count for memory.max, so without a limit a leak could fill the swap, sleep by sleep.
	limit, err := os.ReadFile(r.cgroupFile(guid, "", "memory.max"))
	if err != nil {
		return err
	}

	_ = writeCgroup(r.cgroupFile(guid, "", "memory.swap.max"), string(limit)) // the kernel may lack it
	left, err := cgroupNumber(r.cgroupFile(guid, "", "memory.current"))
	for ; err == nil && left > 0; left -= reclaimStep {
		err = writeInterruptibly(ctx, r.cgroupFile(guid, "", "memory.reclaim"), fmt.Sprint(reclaimStep))
	}
	return err
}

// writeInterruptibly writes to a cgroup's file, where that takes long. The kernel stops when the thread gets a signal.
func writeInterruptibly(ctx context.Context, file, text string) error {
	fd, err := unix.Open(file, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	thread := unix.Gettid()
	done := make(chan struct{})
	defer close(done)
	defer context.AfterFunc(ctx, func() {
		for { // the first may come before the write
			_ = unix.Tgkill(unix.Getpid(), thread, unix.SIGURG) // Go's runtime sends it all the time, and ignores it
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
			}
		}
	})()

	for ctx.Err() == nil {
		if _, err := unix.Write(fd, []byte(text)); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
	return ctx.Err()
}

// writeCgroup writes to a file of a cgroup, which must exist.
func writeCgroup(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
