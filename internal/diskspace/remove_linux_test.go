package diskspace_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
)

func TestRemoveFreesLater(t *testing.T) {
	dir, other := t.TempDir(), filepath.Join(t.TempDir(), "other")
	if err := errors.Join(os.WriteFile(other, nil, 0o600), os.Symlink(filepath.Dir(other), filepath.Join(dir, "link"))); err != nil {
		t.Fatal(err)
	}

	const files = 1100
	for i := range files {
		if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var unfreed func() []string
	t.Run("slow disk", func(t *testing.T) {
		unfreed = disktest.StallFreeing(t, dir)
		if err := diskspace.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if n := len(unfreed()); n == 0 || n >= files {
			t.Errorf("%d of %d files wait to be freed, want a limited number", n, files)
		}
	})

	if err := diskspace.Remove(other); err != nil {
		t.Errorf("a link was followed: %v", err)
	}
	if err := diskspace.Remove(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v for a directory that is gone", err)
	}

	for end := time.Now().Add(time.Minute); unfreed != nil && len(unfreed()) > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the files are never freed")
		}
	}
}

func TestRemoveFreesAFullDiskAtOnce(t *testing.T) {
	disktest.StallFreeing(t, t.TempDir())
	dir := disktest.New(t, 4)
	path := filepath.Join(dir, "file")
	if err := errors.Join(os.WriteFile(path, make([]byte, 3<<20), 0o600), diskspace.Remove(path)); err != nil {
		t.Fatal(err)
	}
	if free := diskspace.Measure(dir).Free; free < 3<<20 {
		t.Errorf("only %d bytes are free", free)
	}
}
