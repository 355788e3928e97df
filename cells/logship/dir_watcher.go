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
	root   string
	fs     Watcher
	wake   notify.Signal // something has changed
	urgent notify.Signal // there may be more to it than a few lines, so it mustn't be deferred

	mu       sync.Mutex        // guards the fields below
	dirty    map[string]string // by subdirectory: the path that has changed last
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

	w := &dirWatcher{root: root, fs: fs, wake: notify.NewSignal(), urgent: notify.NewSignal(), dirty: map[string]string{}, allDirty: true}
	return w, nil
}

// run collects events until ctx is done.
func (w *dirWatcher) run(ctx context.Context) { w.fs.Run(ctx, w.mark) }

// add starts watching a subdirectory.
func (w *dirWatcher) add(name string) error { return w.fs.Add(filepath.Join(w.root, name)) }

// mark records the change of a subdirectory, or of a file in it. An empty path stands for all subdirectories.
func (w *dirWatcher) mark(path string) {
	dir := filepath.Dir(path)
	isWholeDir := dir == w.root
	if isWholeDir {
		dir = path
	}
	name := filepath.Base(dir)

	w.mu.Lock()
	earlier, wasDirty := w.dirty[name]
	if path == "" {
		w.allDirty = true
	} else {
		w.dirty[name] = path
	}
	w.mu.Unlock()

	w.wake.Notify()
	hasNewSegment := wasDirty && earlier != path // a log that grows this fast could drop lines before the next scan
	if path == "" || isWholeDir || hasNewSegment {
		w.urgent.Notify()
	}
}

// changes returns the subdirectories that may have changed since the last call, as the keys of names. all
// means that any of them may have.
func (w *dirWatcher) changes() (names map[string]string, all bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	names = w.dirty
	all = w.allDirty
	w.dirty = map[string]string{}
	w.allDirty = false
	return names, all
}
