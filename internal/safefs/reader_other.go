//go:build !linux

package safefs

import (
	"os"
	"path/filepath"
	"time"
)

// resolveLinks resolves as much of a path as exists. No links are reported, because no container can have made a link
// here.
func resolveLinks(name string) (resolved string, links []string, err error) {
	if name, err = filepath.Abs(name); err != nil {
		return "", nil, err
	}

	resolved, err = filepath.EvalSymlinks(name)
	if parent := filepath.Dir(name); err != nil && parent != name {
		resolved, _, err = resolveLinks(parent)
		resolved = filepath.Join(resolved, filepath.Base(name))
	}
	return resolved, nil, err
}

func openResolved(path string, _ bool) (*os.File, error) { return os.Open(path) }

func changeTime(string) time.Time { return time.Time{} }
