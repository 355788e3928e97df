package safefs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// A Reader reads the files that a user names, on a machine where containers can write to some directories. Links are
// followed as usual, but never out of such a directory.
//
// These directories may only be known after some files have been read. A Reader therefore remembers the links that it
// has followed, and Confine checks the links afterwards. Files are always opened by the resolved path, without
// following links.
//
// The zero value is ready for use, also concurrently. A nil Reader follows all links. So does any Reader on other
// systems than Linux, where no cell runs.
type Reader struct {
	// Written returns the directories that containers can write to, as for Confine. The function is only called when a
	// file turns out to be a named pipe, because opening a pipe that a container has made would block forever. Written
	// may be nil.
	Written func() []string

	mu       sync.Mutex
	confined []string
	followed map[LinkError]bool
	changed  []string // directories that have changed while other code was reading in them
}

// A LinkError reports that a path leaves a confined directory through a link in that directory.
type LinkError struct {
	Link   string // absolute
	Target string // the result of resolving the whole path
}

func (e LinkError) Error() string {
	return fmt.Sprintf("%q leads to %q through a link that a service may have made: remove the link, and if you made it, "+
		"name its target instead (for .env, with --env-file)", e.Link, e.Target)
}

// leaves reports whether the link is in dir, and its target isn't.
func (e LinkError) leaves(dir string) bool { return isWithin(e.Link, dir) && !isWithin(e.Target, dir) }

func isWithin(name, dir string) bool {
	rel, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(rel)
}

// Confine adds directories that containers can write to, by absolute paths without links. After an error, such as a
// LinkError, the data read so far may come from outside of these directories, and must not be used.
func (r *Reader) Confine(dirs ...string) error {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	r.confined = append(r.confined, dirs...)
	for _, dir := range dirs {
		for link := range r.followed {
			if link.leaves(dir) {
				return link
			}
		}

		for _, changed := range r.changed {
			if isWithin(changed, dir) {
				return fmt.Errorf("%q has changed while a file in it was read, and a service can write there: "+
					"try again, or stop that service first", changed)
			}
		}
	}

	return nil
}

// HasFollowedLinks reports whether any path so far has passed through a link.
func (r *Reader) HasFollowedLinks() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.followed) > 0
}

// Resolve returns the absolute path without links that name stands for. The file need not exist. The error may be a
// LinkError.
func (r *Reader) Resolve(name string) (string, error) {
	target, links, err := resolveLinks(name)
	if err != nil || r == nil {
		return target, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.followed == nil {
		r.followed = map[LinkError]bool{}
	}
	for _, path := range links {
		link := LinkError{Link: path, Target: target}
		if slices.ContainsFunc(r.confined, link.leaves) {
			return "", link
		}
		r.followed[link] = true
	}
	return target, nil
}

var errPipe = errors.New("it's a named pipe that a service may have made: replace it with a file, or move it out of the mounted directory")

// Check returns an error if Open would refuse name. Use Check for a file that a library is about to open by path; see
// also Verify.
func (r *Reader) Check(name string) error {
	if r == nil {
		return nil
	}
	_, _, err := r.admit(name)
	return err
}

// admit is Resolve, but also refuses devices other than /dev/null, and named pipes that a container may have made or linked to.
func (r *Reader) admit(name string) (resolved string, isPipe bool, err error) {
	resolved, err = r.Resolve(name)
	if err != nil {
		return "", false, err
	}

	var mode fs.FileMode
	if info, err := os.Lstat(resolved); err == nil { // any error is reported on opening
		mode = info.Mode()
	}
	isPipe = mode&fs.ModeNamedPipe != 0
	switch {
	case mode&fs.ModeDevice != 0 && resolved != os.DevNull && name != os.DevNull:
		return "", false, pathError("open", name, ErrNotRegular)
	case isPipe && r.mayBePlanted(resolved):
		return "", false, pathError("open", name, errPipe)
	}
	return resolved, isPipe, nil
}

// mayBePlanted reports whether containers can write to the place of a resolved file, or of a link on the way there.
func (r *Reader) mayBePlanted(resolved string) bool {
	var dirs []string
	if r.Written != nil {
		dirs = r.Written()
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	return slices.ContainsFunc(slices.Concat(dirs, r.confined), func(dir string) bool {
		return slices.ContainsFunc(r.withLinksTo(resolved), func(path string) bool { return isWithin(path, dir) })
	})
}

// withLinksTo returns a resolved path and the links that have led to it. The caller holds r.mu.
func (r *Reader) withLinksTo(resolved string) []string {
	paths := []string{resolved}
	for link := range r.followed {
		if link.Target == resolved {
			paths = append(paths, link.Link)
		}
	}
	return paths
}

// Open opens a file for reading. The user's own pipes are allowed, as in --env-file <(command). The caller must close
// the file.
func (r *Reader) Open(name string) (*os.File, error) {
	dir := filepath.Dir(name)
	isDescriptor := name == "/dev/stdin" || dir == "/dev/fd" || dir == "/proc/self/fd"
	if r == nil || isDescriptor {
		return os.Open(name)
	}

	resolved, isPipe, err := r.admit(name)
	if err != nil {
		return nil, err
	}
	f, err := openResolved(resolved, isPipe)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	return f, nil
}

// OpenDir opens a directory. The caller must close the Dir.
func (r *Reader) OpenDir(name string) (*Dir, error) {
	d, err := Open(name)
	if err != nil || r == nil {
		return d, err
	}
	if err := r.checkIs(d, name); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// checkIs returns an error unless d is the directory that Open finds at name.
func (r *Reader) checkIs(d *Dir, name string) error {
	f, err := r.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()

	want, err := f.Stat()
	if err != nil {
		return err
	}
	got, err := d.Stat(".")
	if err == nil && !os.SameFile(want, got) {
		return pathError("open", name, errors.New("it has just been replaced: try again"))
	}
	return err
}

// In calls f with a directory, and closes the directory afterwards.
func (r *Reader) In(name string, f func(*Dir) error) error {
	d, err := r.OpenDir(name)
	if err != nil {
		return err
	}
	defer d.Close()
	return f(d)
}

// ReadFile returns the content of a file, or ErrTooLarge if the file has more than limit bytes.
func (r *Reader) ReadFile(name string, limit int64) ([]byte, error) {
	f, err := r.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(name, f, limit)
}

// clockTick is more than the times of files can lag behind the clock.
const clockTick = 20 * time.Millisecond

// Verify checks a file that a library has opened by path, at since or later. A link may have been there for just that
// moment, so later calls of Confine also fail if a confined directory on the way has changed meanwhile.
func (r *Reader) Verify(name string, since time.Time) error {
	resolved, err := r.Resolve(name)
	if err != nil || r == nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, path := range r.withLinksTo(resolved) {
		for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			if changeTime(dir).After(since.Add(-clockTick)) {
				r.changed = append(r.changed, dir)
			}
		}
	}
	return nil
}

// Inspect describes the file at a path, following all links. Like InspectLink, List and RealPath, Inspect reads no
// content. Use these functions to choose files, and a Reader to read the files.
func Inspect(name string) (fs.FileInfo, error) { return os.Stat(name) }

// InspectLink is like Inspect, but describes a link itself.
func InspectLink(name string) (fs.FileInfo, error) { return os.Lstat(name) }

// List returns the entries of a directory, sorted by name. See Inspect.
func List(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }

// RealPath returns an existing path with all links resolved. See Inspect.
func RealPath(name string) (string, error) { return filepath.EvalSymlinks(name) }
