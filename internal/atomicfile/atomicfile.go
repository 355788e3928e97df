// Package atomicfile replaces files atomically: readers see either the old content or all of the new content.
package atomicfile

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// WriteFile replaces the file at path durably, with mode 0600. A full disk is not an error if the file already has this
// content, so a restart that changes nothing needs no space.
func WriteFile(path string, data []byte) error {
	err := Write(path, 0o600, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	if full := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT); full && hasContent(path, data) {
		return nil
	}
	return err
}

// WriteFileNoSync is WriteFile without waiting for the disk. A crash of the machine may damage the file; a crash of the
// process can't. A file that already has this content is left alone.
func WriteFileNoSync(path string, data []byte) error {
	if hasContent(path, data) {
		return nil
	}
	_, err := replace(path, 0o600, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
	return err
}

func hasContent(path string, data []byte) bool {
	old, err := os.ReadFile(path)
	return err == nil && bytes.Equal(old, data)
}

// Write replaces the file at path durably with the data that content writes. If content returns an error, the old file
// stays.
func Write(path string, mode fs.FileMode, content func(io.Writer) error) error {
	if err := MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	dir, err := replace(path, mode, func(f *os.File) error {
		if err := content(f); err != nil {
			return err
		}
		return f.Sync()
	})
	if err != nil {
		return err
	}
	return SyncDir(dir)
}

func replace(path string, mode fs.FileMode, write func(*os.File) error) (dir string, err error) {
	dir = filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return dir, err
	}

	f, err := os.CreateTemp(dir, temporaryPrefix(path)+"*")
	if err != nil {
		return dir, writeError(path, err)
	}
	writeErr := write(f)
	closeErr := errors.Join(f.Chmod(mode), f.Close())
	if err = cmp.Or(writeErr, closeErr); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		os.Remove(f.Name())
		return dir, writeError(path, err)
	}
	return dir, nil
}

// temporaryPrefix is how the names of the temporary files for path begin.
func temporaryPrefix(path string) string { return "." + filepath.Base(path) + "-" }

// RemoveLeftovers deletes the temporary files that killed processes have left in dir. Nobody may be writing there meanwhile, and
// dir must have no other hidden files. A missing directory is not an error.
func RemoveLeftovers(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	errs := []error{err}
	for _, e := range entries {
		if isTemporary, _ := filepath.Match(temporaryPrefix("*")+"*", e.Name()); isTemporary { // the pattern is valid
			errs = append(errs, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return errors.Join(errs...)
}

// writeError leaves out the random name of a temporary file. It would keep the log from recognizing a failure that repeats.
func writeError(path string, err error) error {
	if e, ok := err.(*fs.PathError); ok && strings.HasPrefix(filepath.Base(e.Path), temporaryPrefix(path)) {
		err = e.Err
	}
	if e, ok := err.(*os.LinkError); ok && e.New == path {
		err = e.Err
	}
	return fmt.Errorf("write %s: %w", path, err)
}

// SHA256 returns the hexadecimal checksum of a file, for deciding whether the file must be replaced.
func SHA256(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), err
}

// MkdirAll is like os.MkdirAll, but returns only when the new directories are on the disk.
func MkdirAll(dir string, perm fs.FileMode) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return os.MkdirAll(dir, perm)
	}
	if err := MkdirAll(parent, perm); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, perm); err != nil { // somebody else may have been faster
		return err
	}
	return SyncDir(parent)
}

// SyncDir makes earlier renames in dir durable, where the system can do that.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}

	d, err := os.Open(dir)
	if err != nil {
		return err
	}

	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) { // some network file systems
		err = nil
	}
	return errors.Join(err, d.Close())
}

// WriteJSON is like WriteFile, but writes v as a line of JSON.
func WriteJSON(path string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return WriteFile(path, data)
}

// ErrDamaged is returned by ReadJSON for a file that isn't valid JSON of the right type.
var ErrDamaged = errors.New("damaged")

// ReadJSON decodes the file at path into v. A missing file is not an error, and leaves v unchanged. The errors never
// quote the file, which may contain secrets.
func ReadJSON(path string, v any) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && json.Unmarshal(data, v) != nil {
		return fmt.Errorf("%s is %w", path, ErrDamaged)
	}
	return err
}
