package cmdutil

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTypedAs(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	t.Chdir(dir)
	for _, name := range []string{"bin/lattice", "bin/ltc", "alone/lattice"} {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(self, name); err != nil {
			t.Skip(err)
		}
	}

	for _, tt := range []struct{ path, started, name, want string }{
		{"", "bin/lattice", "ltc", "bin/ltc"},
		{"", "./bin/ltc", "ltc", "./bin/ltc"},
		{"", "alone/lattice", "ltc", "alone/lattice"},
		{"/nowhere", "bin/ltc", "ltc", "bin/ltc"},
		{filepath.Join(dir, "bin"), "bin/lattice", "ltc", "ltc"},
		{filepath.Join(dir, "bin"), "lattice", "ltc", "ltc"},
		{filepath.Join(dir, "alone"), "lattice", "ltc", "lattice"},
	} {
		t.Setenv("PATH", tt.path)
		if got := TypedAs(tt.started, tt.name); got != tt.want {
			t.Errorf("PATH=%s, started as %s: got %s for %s, want %s", tt.path, tt.started, got, tt.name, tt.want)
		}
	}
}
