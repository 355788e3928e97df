package deploys

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRemoveBrokenLinks(t *testing.T) {
	above := t.TempDir()
	dir := filepath.Join(above, "site")
	for name, target := range map[string]string{
		"docs/top":          "..",
		"alias":             "docs",
		"absolute":          dir,
		"chain":             "dangling",
		"dangling":          "gone",
		"docs/outside":      "../..",
		"loop":              "loop",
		".venv/python":      "gone",
		".well-known/token": "gone",
	} {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.Symlink(target, name)); err != nil {
			t.Fatal(err)
		}
	}

	for _, want := range []string{".well-known/token absolute chain dangling docs/outside loop", ""} {
		if removed, err := removeBrokenLinks(dir); err != nil || strings.Join(removed, " ") != want {
			t.Errorf("got %q and %v, want %q", removed, err, want)
		}
	}
}
