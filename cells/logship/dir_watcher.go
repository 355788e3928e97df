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

// A dirWatcher detects changes in the subdirectories of root. It always drains the
// kernel's event queue; if the queue overflows anyway, it reports that anything
// may have changed.
type dirWatcher struct {
	root string
	fs   *fsnotify.Watcher
	wake notify.Signal
	log  *slog.Logger

	mu       sync.Mutex // guards the fields below
	dirty    map[string]bool
	allDirty bool
}

func newDirWatcher(root string, log *slog.Logger) (*dirWatcher, error) {
	fs, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, err
	}
	if err := fs.Add(root); err != nil {
		return nil, errors.Join(err, fs.Close())
	}
	return &dirWatcher{root: root, fs: fs, wake: notify.NewSignal(), log: log, dirty: map[string]bool{}, allDirty: true}, nil
}

// run collects events until ctx is done.
func (w *dirWatcher) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case ev := <-w.fs.Events:
			dir := filepath.Dir(ev.Name)
			if dir == w.root {
				dir = ev.Name
			}
			w.mark(filepath.Base(dir), false)
		case err := <-w.fs.Errors:
			if !errors.Is(err, fsnotify.ErrEventOverflow) {
				w.log.Warn("can't watch the logs", "err", err)
			}
			w.mark("", true)
		}
	}
}

// add starts watching a subdirectory.
func (w *dirWatcher) add(name string) error { return w.fs.Add(filepath.Join(w.root, name)) }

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
	names, all = w.dirty, w.allDirty
	w.dirty, w.allDirty = map[string]bool{}, false
	return names, all
}
