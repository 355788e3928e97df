package logship

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"

	"lattice/internal/notify"

	"github.com/fsnotify/fsnotify"
)

// A Watcher reports changes to the entries of directories.
type Watcher interface {
	// Add starts to watch a directory. It can be called during Run.
	Add(dir string) error

	// Remove stops watching a directory. It can be called during Run.
	Remove(dir string) error

	// Run calls changed for each entry that changes, until ctx is done. An empty path means that changes were missed.
	Run(ctx context.Context, changed func(path string))

	Close() error
}

type kernelWatcher struct {
	*fsnotify.Watcher
	log *slog.Logger
}

func (w kernelWatcher) Run(ctx context.Context, changed func(path string)) {
	for {
		select {
		case <-ctx.Done():
			return
		case ev := <-w.Events:
			changed(ev.Name)
		case err := <-w.Errors:
			if !errors.Is(err, fsnotify.ErrEventOverflow) {
				w.log.Warn("can't watch the logs", "err", err)
			}
			changed("")
		}
	}
}

// A dirWatcher detects changes in the subdirectories of root. The kernel's event queue is always drained; if the queue
// overflows anyway, the watcher reports that anything may have changed.
type dirWatcher struct {
	root string
	fs   Watcher
	wake notify.Signal

	mu       sync.Mutex // guards the fields below
	dirty    map[string]bool
	allDirty bool
}

// newDirWatcher watches root with the result of watch, or else with the kernel's notifications.
func newDirWatcher(root string, watch func() (Watcher, error), log *slog.Logger) (*dirWatcher, error) {
	if watch == nil {
		watch = func() (Watcher, error) {
			fs, err := fsnotify.NewWatcher()
			return kernelWatcher{fs, log}, err
		}
	}

	fs, err := watch()
	if err != nil {
		return nil, err
	}
	if err := fs.Add(root); err != nil {
		return nil, errors.Join(err, fs.Close())
	}
	return &dirWatcher{root: root, fs: fs, wake: notify.NewSignal(), dirty: map[string]bool{}, allDirty: true}, nil
}

// run collects events until ctx is done.
func (w *dirWatcher) run(ctx context.Context) {
	w.fs.Run(ctx, func(path string) {
		dir := filepath.Dir(path)
		if dir == w.root {
			dir = path
		}
		w.mark(filepath.Base(dir), path == "")
	})
}

// add starts watching a subdirectory.
func (w *dirWatcher) add(name string) error { return w.fs.Add(filepath.Join(w.root, name)) }

// remove stops watching a subdirectory.
func (w *dirWatcher) remove(name string) error { return w.fs.Remove(filepath.Join(w.root, name)) }

// mark records a change in a subdirectory, or in all of them.
func (w *dirWatcher) mark(name string, all bool) {
	w.mu.Lock()
	if all {
		w.allDirty = true
	} else {
		w.dirty[name] = true
	}
	w.mu.Unlock()
	w.wake.Notify()
}

// changes returns the subdirectories that may have changed since the last call. all
// means that any of them may have.
func (w *dirWatcher) changes() (names map[string]bool, all bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	names = w.dirty
	all = w.allDirty
	w.dirty = map[string]bool{}
	w.allDirty = false
	return names, all
}
