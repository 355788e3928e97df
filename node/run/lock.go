package run

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"lattice/internal/atomicfile"
)

// LockDir gives this process exclusive use of the data directory dir. The kernel releases the lock when the process
// ends, even after a crash.
func LockDir(dir string) (release func(), err error) {
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}

	f, err := os.OpenFile(lockPath(dir), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}

	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		pid := LockOwner(dir)
		return nil, errors.Join(
			fmt.Errorf("lattice is already running with the data directory %s (process %d); stop it with `lattice down`", dir, pid), f.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock the data directory: %w", err), f.Close())
	}
	if err := errors.Join(f.Truncate(0), errOf(f.WriteAt([]byte(strconv.Itoa(os.Getpid())), 0))); err != nil {
		return nil, errors.Join(fmt.Errorf("lock the data directory: %w", err), f.Close())
	}

	return func() {
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // a child that is being forked has the file open, too
		f.Close()
	}, nil
}

func errOf[T any](_ T, err error) error { return err }

func lockPath(dir string) string { return filepath.Join(dir, "lock") }

// LockOwner returns the ID of the process that has locked the data directory, or
// 0.
func LockOwner(dir string) int {
	f, err := os.Open(lockPath(dir))
	if err != nil {
		return 0
	}
	defer f.Close()

	if syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil {
		// Closing f wouldn't release the lock while a child that is being forked has the file open, too.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		return 0
	}

	data, err := os.ReadFile(lockPath(dir))
	if err != nil {
		return 0
	}

	pid, _ := strconv.Atoi(strings.TrimSpace(string(data))) // 0 while the file is being written
	return pid
}
