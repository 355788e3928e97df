package template

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
)

// CheckDirectory returns an error unless a directory on the user's machine is missing, is empty, or has files from an earlier attempt.
func CheckDirectory(dir string, files map[string]string) error {
	_, err := hasFiles(dir, files)
	return err
}

func hasFiles(dir string, files map[string]string) (bool, error) {
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer root.Close()

	if entries, err := fs.ReadDir(root.FS(), "."); len(entries) == 0 {
		return false, err
	}
	for name, want := range files {
		if got, err := root.ReadFile(name); err != nil || string(got) != want {
			return false, fmt.Errorf("the directory %s already has other files, so nothing was changed", dir)
		}
	}
	return true, nil
}

// WriteDirectory writes files to a directory that CheckDirectory accepts. It never replaces a file, or writes outside the directory.
func WriteDirectory(dir string, files map[string]string) (err error) {
	if done, err := hasFiles(dir, files); done || err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}

	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	var created []string
	defer func() {
		if err != nil { // so that the user can try again
			removeWithParents(root, created)
		}
	}()

	for name, content := range files {
		if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
			return err
		}
		f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}
		created = append(created, name)
		_, err = f.WriteString(content)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// removeWithParents removes files, and the directories that are then empty.
func removeWithParents(root *os.Root, files []string) {
	for _, name := range files {
		for name != "." && root.Remove(name) == nil {
			name = path.Dir(name)
		}
	}
}
