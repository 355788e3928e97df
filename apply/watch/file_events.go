package watch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"

	"lattice/apply/localpath"
	"lattice/internal/safefs"
)

// An editor or git changes many files in a row, so changes are collected until there is a pause.
const (
	changesPause = 200 * time.Millisecond
	changesLimit = 3 * time.Second // while there is none
)

// fileEvents reports changes in trees of directories. It isn't safe for concurrent use.
type fileEvents struct {
	*fsnotify.Watcher
	wanted  func(dir string) bool
	watched map[string]bool
}

// watchFiles watches the wanted directories on the way to paths and below them. The paths need not exist. The caller must close
// the result.
func watchFiles(paths []string, wanted func(dir string) bool) (*fileEvents, error) {
	w, err := fsnotify.NewBufferedWatcher(1024)
	if err != nil {
		return nil, fmt.Errorf("watch files: %w", err)
	}

	f := &fileEvents{Watcher: w, wanted: wanted, watched: map[string]bool{}}
	for _, name := range paths {
		dir := filepath.Dir(name) // it may be replaced
		for _, err := safefs.Inspect(dir); errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir); _, err = safefs.Inspect(dir) {
			dir = filepath.Dir(dir)
		}
		if err := errors.Join(f.add(dir, func(string) {}), f.add(name, func(string) {})); err != nil {
			return nil, errors.Join(err, w.Close())
		}
	}
	return f, nil
}

// add watches the wanted directories at and below name, and tells found all that is in them.
func (f *fileEvents) add(name string, found func(string)) error {
	return filepath.WalkDir(name, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // it has just been removed, or belongs to a service
		}

		found(name)
		if !d.IsDir() {
			return nil
		}
		if f.watched[name] || !f.wanted(name) {
			return fs.SkipDir
		}

		switch err := f.Add(name); {
		case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EMFILE):
			return fmt.Errorf("watch %s: too many files: ignore some, or raise the limit (fs.inotify.max_user_watches or ulimit -n)", name)
		case err != nil:
			return fs.SkipDir
		}

		f.watched[name] = true
		return nil
	})
}

// next waits for changes, and returns the paths, directories before their content. With an error, others may be missing.
func (f *fileEvents) next(ctx context.Context) (paths []string, err error) {
	changed := map[string]bool{}
	var pause, limit <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case failed := <-f.Errors:
			return slices.Sorted(maps.Keys(changed)), errors.Join(err, failed)
		case <-pause:
			return slices.Sorted(maps.Keys(changed)), err
		case <-limit:
			return slices.Sorted(maps.Keys(changed)), err
		case e := <-f.Events:
			if e.Op == fsnotify.Chmod || e.Name == "" { // indexers and virus scanners cause those
				continue
			}
			if e.Has(fsnotify.Remove | fsnotify.Rename) {
				f.forget(e.Name)
			}
			changed[e.Name] = true
			if e.Has(fsnotify.Create | fsnotify.Remove | fsnotify.Rename) {
				err = errors.Join(err, f.add(e.Name, func(name string) { changed[name] = true }))
			}
			pause = time.After(changesPause)
			if limit == nil {
				limit = time.After(changesLimit)
			}
		}
	}
}

// forget stops watching a tree that is gone. Otherwise, changes in a moved tree would be reported under the old names.
func (f *fileEvents) forget(top string) {
	if !f.watched[top] {
		return
	}
	for dir := range f.watched {
		if localpath.IsBelow(dir, top) {
			_ = f.Remove(dir) // the kernel may have been faster
			delete(f.watched, dir)
		}
	}
}
