package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"lattice/internal/atomicfile"
)

// A directory stores files in a local directory, which is created along with the first file.
type directory string

// openDirectory deletes what a killed process has left.
func openDirectory(dir string) (files, error) {
	left, _ := filepath.Glob(filepath.Join(dir, ".*"+archiveSuffix+"-*")) // as atomicfile names them
	for _, name := range left {
		if err := os.Remove(name); err != nil {
			return nil, err
		}
	}
	return directory(dir), nil
}

func (f directory) put(ctx context.Context, name string, r io.Reader) error {
	path := filepath.Join(string(f), name)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}
	return atomicfile.Write(path, 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return errors.Join(err, ctx.Err())
	})
}

func (f directory) open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(f), name))
}

func (f directory) remove(_ context.Context, name string) error {
	return os.Remove(filepath.Join(string(f), name))
}

func (f directory) list(context.Context) (names []string, err error) {
	entries, err := os.ReadDir(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
