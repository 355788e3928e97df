package install

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"lattice/internal/atomicfile"
)

// A File is the desired state of a file.
type File struct {
	Path string
	Mode fs.FileMode
	Text string
}

// writeIfChanged atomically replaces the file, unless it already has the right
// content and mode.
func (f File) writeIfChanged() (changed bool, err error) {
	info, err := os.Lstat(f.Path)
	if err == nil && info.Mode() == f.Mode {
		have, err := os.ReadFile(f.Path)
		if err == nil && string(have) == f.Text {
			return false, nil
		}
	}
	if err := atomicfile.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
		return false, err
	}
	return true, replaceFile(f.Path, f.Mode, bytes.NewReader([]byte(f.Text)))
}

// installBinary copies from to Binary, unless they are identical.
func installBinary(from string) (changed bool, err error) {
	want, err := atomicfile.SHA256(from)
	if err != nil {
		return false, err
	}
	if have, err := atomicfile.SHA256(Binary); err == nil && have == want {
		return false, nil
	}

	src, err := os.Open(from)
	if err != nil {
		return false, err
	}
	defer src.Close()

	if err := atomicfile.MkdirAll(filepath.Dir(Binary), 0o755); err != nil {
		return false, err
	}
	return true, replaceFile(Binary, 0o755, src)
}

// installSymlink makes path a symbolic link to target.
func installSymlink(path, target string) (changed bool, err error) {
	if have, err := os.Readlink(path); err == nil && have == target {
		return false, nil
	}
	if err := removeFile(path); err != nil {
		return false, err
	}
	return true, os.Symlink(target, path)
}

// replaceFile atomically replaces the file at path. Processes that use or execute the old file are unaffected.
func replaceFile(path string, mode fs.FileMode, from io.Reader) error {
	return atomicfile.Write(path, mode, func(w io.Writer) error {
		_, err := io.Copy(w, from)
		return err
	})
}
