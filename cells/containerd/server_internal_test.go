package containerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUsersCanTraverseStateFolder(t *testing.T) {
	top, err := os.MkdirTemp("/tmp", "lattice-state-") // all users may enter /tmp
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(top)

	mode := func(path string) os.FileMode {
		t.Helper()
		info, err := os.Stat(filepath.Join(top, path))
		if err != nil {
			t.Fatal(err)
		}
		return info.Mode().Perm()
	}

	if err := os.Chmod(top, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"lattice", "private"} { // as a brain's tunnel makes the first, and a user the other
		if err := os.Mkdir(filepath.Join(top, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	own := filepath.Join(top, "lattice")
	if err := openToUsers(filepath.Join(own, "1a2b3c4d"), own); err != nil || mode("lattice") != 0o711 || mode("lattice/1a2b3c4d") != 0o711 {
		t.Errorf("got %v, modes %v and %v, want 0711", err, mode("lattice"), mode("lattice/1a2b3c4d"))
	}

	err = openToUsers(filepath.Join(top, "private", "state"), own)
	if err == nil || !strings.Contains(err.Error(), "chmod o+x "+top+"/private") || mode("private") != 0o700 {
		t.Errorf("got %v and mode %v, want advice and no change to a directory that isn't ours", err, mode("private"))
	}
}
