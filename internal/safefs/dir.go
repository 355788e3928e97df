// Package safefs works on files that somebody less privileged can influence, such as the files in an image, an archive,
// a volume or a running container.
//
// The caller opens a directory at a trusted path. Everything below that directory is reached through file descriptors,
// so no symbolic link or ".." gets out, even if the files change meanwhile. Only regular files are opened for reading:
// a named pipe would block, and a device acts on being opened.
//
// A Reader is for paths that a user names, and of which containers can influence a part.
//
// TestFilesAreOpenedSafely, in the module's root, keeps functions that take plain paths out of the code that needs this
// package. A Dir is safe for concurrent use.
package safefs

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// Errors for files that can't be read. Both are wrapped in an *fs.PathError.
var (
	ErrNotRegular = errors.New("not a regular file")
	ErrTooLarge   = errors.New("file is too large")
)

// A Dir is an open directory. The methods take relative names, and follow only relative symbolic links that stay inside
// the directory.
type Dir struct {
	operations
	root *os.Root
	path string // for errors
}

// operations are the methods of os.Root that open no file, and are therefore safe as they are.
type operations interface {
	Close() error
	Stat(name string) (fs.FileInfo, error)
	Lstat(name string) (fs.FileInfo, error)
	Readlink(name string) (string, error)
	Mkdir(name string, perm fs.FileMode) error
	MkdirAll(name string, perm fs.FileMode) error
	Symlink(target, name string) error
	Link(old, name string) error
	Rename(old, name string) error
	Remove(name string) error
	RemoveAll(name string) error
	Lchown(name string, uid, gid int) error
	Chmod(name string, mode fs.FileMode) error
	Chtimes(name string, accessed, modified time.Time) error
}

// onlyDir makes opening a path fail unless it is a directory. os.Root opens first and checks later.
const onlyDir = string(filepath.Separator) + "."

// Open opens a directory. The path must be trusted, because links in the path are followed. The caller must close the
// Dir.
func Open(path string) (*Dir, error) {
	if path == "" {
		return nil, &fs.PathError{Op: "open", Err: fs.ErrNotExist}
	}
	root, err := os.OpenRoot(path + onlyDir)
	if err != nil {
		return nil, pathError("open", path, err)
	}
	return &Dir{root, root, path}, nil
}

// Make is like Open, but first creates the directory and any missing parents with perm.
func Make(path string, perm fs.FileMode) (*Dir, error) {
	if err := os.MkdirAll(path, perm); err != nil {
		return nil, err
	}
	return Open(path)
}

// In calls f with the directory at a trusted path, and closes the directory afterwards.
func In(path string, f func(*Dir) error) error {
	d, err := Open(path)
	if err != nil {
		return err
	}
	defer d.Close()
	return f(d)
}

// RemoveAll removes path and any children. The path's parent directory must be trusted. A missing path is not an error.
func RemoveAll(path string) error {
	return os.RemoveAll(path) // it descends by descriptors, and follows no links
}

// OpenDir opens a directory in d. The caller must close the result.
func (d *Dir) OpenDir(name string) (*Dir, error) {
	root, err := d.root.OpenRoot(name + onlyDir)
	if err != nil {
		return nil, pathError("open", d.Path(name), err)
	}
	return &Dir{root, root, d.Path(name)}, nil
}

// Path returns the path of a file in d, for messages.
func (d *Dir) Path(name string) string { return filepath.Join(d.path, name) }

// File opens d itself, for listing, syncing or access to attributes. The caller must close the file.
func (d *Dir) File() (*os.File, error) { return d.root.Open(".") }

// ReadDir returns the entries of d in no particular order: at most n, or all if n is 0.
func (d *Dir) ReadDir(n int) ([]fs.DirEntry, error) {
	f, err := d.File()
	if err != nil {
		return nil, err
	}
	defer f.Close()

	entries, err := f.ReadDir(n)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return entries, err
}

// IsEmpty reports whether d has no entries.
func (d *Dir) IsEmpty() (bool, error) {
	entries, err := d.ReadDir(1)
	return err == nil && len(entries) == 0, err
}

// Open opens a regular file for reading. For anything else, a symbolic link included, Open returns ErrNotRegular
// without opening the file.
func (d *Dir) Open(name string) (*os.File, error) {
	f, err := openRegular(d.root, name)
	if err != nil {
		return nil, pathError("open", d.Path(name), err)
	}
	return f, nil
}

// ReadFile returns the content of a regular file, or ErrTooLarge if the file has more than limit bytes.
func (d *Dir) ReadFile(name string, limit int64) ([]byte, error) {
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(d.Path(name), f, limit)
}

// ReadStart returns up to n bytes from the start of a regular file.
func (d *Dir) ReadStart(name string, n int64) ([]byte, error) {
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, n))
}

// Create creates a file for writing that only the owner can read. The error is fs.ErrExist if anything has that name,
// so Create never writes through a link.
func (d *Dir) Create(name string) (*os.File, error) {
	return d.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
}

// WriteFile is Create with content.
func (d *Dir) WriteFile(name string, content io.Reader) error {
	f, err := d.Create(name)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}

// Overwrite replaces the content of a regular file in place, so that the change is visible wherever the file is open or
// mounted.
func (d *Dir) Overwrite(name string, content []byte) error {
	checked, err := d.Open(name)
	if err != nil {
		return err
	}
	defer checked.Close()

	f, err := d.root.OpenFile(name, os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	want, err1 := checked.Stat()
	got, err2 := f.Stat()
	if err := errors.Join(err1, err2); err != nil || !os.SameFile(want, got) {
		return pathError("overwrite", d.Path(name), cmp.Or(err, fs.ErrNotExist))
	}
	if _, err := f.Write(content); err != nil {
		return err
	}
	return f.Truncate(int64(len(content)))
}

func pathError(op, path string, err error) error {
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		err = inner.Err
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}
