package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestOldFileStaysOnError(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	path := filepath.Join(dir, "file")
	if err := WriteFile(path, []byte("old")); err != nil {
		t.Fatal(err)
	}

	broken := errors.New("broken")
	err := Write(path, 0o755, func(w io.Writer) error {
		_, err := io.WriteString(w, "half")
		return errors.Join(err, broken)
	})

	if data, _ := os.ReadFile(path); !errors.Is(err, broken) || string(data) != "old" {
		t.Errorf("got %v and %q", err, data)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("found %v, %v; want only the file", left, err)
	}
}

func TestRepeatedFailuresReadTheSame(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	err := Write(path, 0o600, func(w io.Writer) error { return w.(*os.File).Close() })
	if want := "write " + path + ": " + os.ErrClosed.Error(); !errors.Is(err, os.ErrClosed) || err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}

	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	first, second := WriteFile(path, nil), WriteFile(path, nil)
	if first == nil || second == nil || first.Error() != second.Error() {
		t.Errorf("got %q, and then %q", first, second)
	}
}

func TestNoSyncOnlyWritesChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	write := func(text string) os.FileInfo {
		err := WriteFileNoSync(path, []byte(text))
		info, statErr := os.Stat(path)
		if data, _ := os.ReadFile(path); err != nil || statErr != nil || string(data) != text {
			t.Fatalf("wrote %q and got %q: %v", text, data, errors.Join(err, statErr))
		}
		return info
	}
	if !os.SameFile(write("old"), write("old")) {
		t.Error("the file was replaced with the same content")
	}
	write("new")
}

func TestRemoveLeftovers(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	path := filepath.Join(dir, "a-1.json")
	if err := errors.Join(RemoveLeftovers(dir), WriteFile(path, []byte("old"))); err != nil {
		t.Fatal(err)
	}

	killed := make(chan struct{})
	go Write(path, 0o600, func(io.Writer) error {
		defer close(killed)
		runtime.Goexit()
		return nil
	})
	<-killed
	if entries, _ := os.ReadDir(dir); len(entries) != 2 {
		t.Fatalf("a killed writer has left %v", entries)
	}

	err := RemoveLeftovers(dir)
	if entries, _ := os.ReadDir(dir); err != nil || len(entries) != 1 || !hasContent(path, []byte("old")) {
		t.Errorf("got %v and %v, want only the old file", entries, err)
	}
}
