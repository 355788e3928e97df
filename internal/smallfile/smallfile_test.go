package smallfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"lattice/internal/safefs"
)

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if _, err := Read(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: got %v", err)
	}

	if err := os.WriteFile(path, make([]byte, MaxBytes), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(path); len(got) != MaxBytes || err != nil {
		t.Errorf("at the limit: got %d bytes and %v", len(got), err)
	}

	if _, err := Read("/dev/zero"); !errors.Is(err, safefs.ErrTooLarge) {
		t.Errorf("an endless file: got %v", err)
	}
}
