package deploys

import (
	"io/fs"
	"os"
	"strings"
)

// removeBrokenLinks deletes the links in the sandbox's copy of a static site that resolve to nothing within it, and returns their paths.
// They couldn't be served, and BuildKit refuses to copy them. Dotfiles are skipped, because they are left out anyway.
func removeBrokenLinks(dir string) (removed []string, _ error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()

	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		isHidden := strings.Contains("/"+strings.TrimPrefix(name, ".well-known"), "/.")
		if err != nil || isHidden || entry.Type() != fs.ModeSymlink {
			return err
		}
		if _, err := root.Stat(name); err == nil {
			return nil
		}

		removed = append(removed, name)
		return root.Remove(name)
	})
	return removed, err
}
