package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"lattice/app"
	"lattice/internal/du"
	"lattice/internal/safefs"
)

// Dockerfile builds share a cache, except for the builds of users who are limited to projects: others could have
// tampered with a shared cache, or could find out the contents. Each project has a separate cache for such builds.
// Together, the project caches are as large as the shared cache.

// projectCacheShare is the divisor of Config.BuildCacheMB for the limit of one project's cache.
const projectCacheShare = 4

func (r *Runtime) sharedBuildCache() string { return filepath.Join(r.cfg.Root, "builds") }
func (r *Runtime) projectCacheRoot() string { return filepath.Join(r.cfg.Root, "project-builds") }

// buildCache returns the directory and the size limit, in MiB, of a project's cache, or for "" of the shared one.
func (r *Runtime) buildCache(project string) (dir string, limitMB int, err error) {
	if project == "" {
		return r.sharedBuildCache(), r.cfg.BuildCacheMB, nil
	}

	root, err := safefs.Make(r.projectCacheRoot(), 0o711)
	if err != nil {
		return "", 0, err
	}

	dir = root.Path(filepath.Base(project))
	limitMB = r.cfg.BuildCacheMB / projectCacheShare

	// The builder keeps the cache near the limit, but only counts the builder's own files.
	_, err = trimCache(dir, int64(2*limitMB)<<20)
	if err := errors.Join(err, r.trimProjectCaches(dir, int64(r.cfg.BuildCacheMB-limitMB)<<20)); err != nil {
		r.cfg.Log.Warn("can't make room in the build caches of projects", "err", err)
	}
	return dir, limitMB, root.Close()
}

// projectCaches returns the directories of the projects' caches, the most recently used first.
func (r *Runtime) projectCaches() (dirs []string, err error) {
	var all []fs.FileInfo
	err = safefs.In(r.projectCacheRoot(), func(root *safefs.Dir) error {
		return root.Walk(func(e safefs.Entry) error {
			all = append(all, e.FileInfo)
			return fs.SkipDir
		})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	slices.SortFunc(all, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) }) // each build writes a file there
	for _, info := range all {
		dirs = append(dirs, filepath.Join(r.projectCacheRoot(), info.Name()))
	}
	return dirs, err
}

// trimProjectCaches empties the caches that were used least recently, until the caches besides keep have at most room
// bytes. Caches that are in use stay.
func (r *Runtime) trimProjectCaches(keep string, room int64) error {
	dirs, err := r.projectCaches()
	for _, dir := range slices.DeleteFunc(dirs, func(dir string) bool { return dir == keep }) {
		size, failed := trimCache(dir, room)
		room = room - size
		err = errors.Join(err, failed)
	}
	return err
}

// trimCache empties a cache that has more than room bytes, and returns the remaining size. A cache that is in use
// stays, and counts as 0.
func trimCache(dir string, room int64) (size int64, err error) {
	err = withBuildCache(dir, func(cache *safefs.Dir) error {
		if size, err = du.Of(context.Background(), cache); err != nil || size > room {
			size = 0
			return emptyCache(cache)
		}
		return nil
	})
	if errors.Is(err, app.ErrConflict) {
		return 0, nil
	}
	return size, err
}

// EmptyBuildCache implements cells.Images.
func (r *Runtime) EmptyBuildCache() error {
	dirs, err := r.projectCaches()
	for _, dir := range append(dirs, r.sharedBuildCache()) {
		err = errors.Join(err, withBuildCache(dir, emptyCache))
	}
	if err != nil {
		return fmt.Errorf("empty the build cache: %w", err)
	}
	return nil
}

// withBuildCache calls f with the locked cache in dir, unless nothing has been built there yet. The error is app.ErrConflict
// while a build uses it.
func withBuildCache(dir string, f func(*safefs.Dir) error) error {
	err := safefs.In(dir, func(cache *safefs.Dir) error {
		lock, err := cache.Open(app.BuildCacheLock)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, safefs.ErrNotRegular) { // a user has removed or replaced it in a session
			return f(cache)
		} else if err != nil {
			return err
		}
		defer lock.Close()

		if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			return app.Conflict("a build is using it")
		}
		return f(cache)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// emptyCache deletes everything but the lock, which other builds may be waiting for. Each entry is renamed first,
// because builds would trust an entry that a crash left half deleted.
func emptyCache(cache *safefs.Dir) error {
	const trash = "trash"
	entries, err := cache.ReadDir(0)
	err = errors.Join(err, cache.RemoveAll(trash))
	for _, e := range entries {
		if name := e.Name(); err == nil && !isCacheLock(e) && name != trash {
			_ = cache.Rename(name, trash) // may fail on a full disk
			err = errors.Join(cache.RemoveAll(trash), cache.RemoveAll(name))
		}
	}
	return err
}

// isCacheLock reports whether e is the lock as builds make it: an empty file.
func isCacheLock(e fs.DirEntry) bool {
	if e.Name() != app.BuildCacheLock {
		return false
	}
	info, err := e.Info()
	return err == nil && info.Mode().IsRegular() && info.Size() == 0
}
