package volumebackup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"lattice/internal/atomicfile"
)

// A folder is files in a folder, which is created with the first one.
type folder string

// openFolder deletes what a killed process has left.
func openFolder(dir string) (files, error) {
	left, _ := filepath.Glob(filepath.Join(dir, ".*"+archiveSuffix+"-*")) // as atomicfile names them
	for _, name := range left {
		if err := os.Remove(name); err != nil {
			return nil, err
		}
	}
	return folder(dir), nil
}

func (f folder) put(ctx context.Context, name string, r io.Reader) error {
	path := filepath.Join(string(f), name)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, fs.ErrExist)
	}
	return atomicfile.Write(path, 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return errors.Join(err, ctx.Err())
	})
}

func (f folder) open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(f), name))
}

func (f folder) remove(_ context.Context, name string) error {
	return os.Remove(filepath.Join(string(f), name))
}

func (f folder) list(context.Context) (names []string, err error) {
	entries, err := os.ReadDir(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
