package clustertest

import (
	"bytes"
	"context"
	"encoding/binary"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"lattice/cells/logship"
	"lattice/internal/backoff"
)

// logPollInterval is how long a cell may take to notice a new line, in virtual time.
const logPollInterval = 100 * time.Millisecond

// A pollingWatcher is a logship.Watcher that reads inotify's events without waiting for them, which would stop the virtual clock.
type pollingWatcher struct {
	fd int

	mu   sync.Mutex     // guards dirs
	dirs map[int]string // by watch descriptor
}

func newPollingWatcher() (logship.Watcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	return &pollingWatcher{fd: fd, dirs: map[int]string{}}, err
}

func (w *pollingWatcher) Add(dir string) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	wd, err := unix.InotifyAddWatch(w.fd, dir, unix.IN_CREATE|unix.IN_MODIFY|unix.IN_MOVE|unix.IN_DELETE)
	if err == nil {
		w.dirs[wd] = dir
	}
	return err
}

func (w *pollingWatcher) Remove(dir string) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	for wd, watched := range w.dirs {
		if watched == dir {
			delete(w.dirs, wd)
			_, err := unix.InotifyRmWatch(w.fd, uint32(wd))
			return err
		}
	}
	return fs.ErrNotExist
}

func (w *pollingWatcher) Run(ctx context.Context, changed func(path string)) {
	buf := make([]byte, 64<<10)
	for backoff.Tick(ctx, logPollInterval) {
		n, err := unix.Read(w.fd, buf)
		if err != nil {
			continue // there are no events
		}

		events := bytes.NewBuffer(buf[:n])
		var event unix.InotifyEvent
		for binary.Read(events, binary.NativeEndian, &event) == nil {
			name := unix.ByteSliceToString(events.Next(int(event.Len)))
			w.mu.Lock()
			dir, isWatched := w.dirs[int(event.Wd)] // after an overflow, both are empty
			w.mu.Unlock()
			if !isWatched && event.Mask&unix.IN_Q_OVERFLOW == 0 {
				continue
			}
			changed(filepath.Join(dir, name))
		}
	}
}

func (w *pollingWatcher) Close() error { return unix.Close(w.fd) }
