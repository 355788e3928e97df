package logship

import (
	"path/filepath"
	"syscall"
	"testing"
)

func TestClosedLogIsUnlockedDespiteAFork(t *testing.T) {
	id := ID{GUID: "guid", App: "web"}
	dir := filepath.Join(t.TempDir(), id.GUID)
	for range 2 {
		w, err := Open(dir, id, 0)
		if err != nil {
			t.Fatal(err)
		}

		inherited, err := syscall.Dup(int(w.lockFile.Fd())) // as a child process has between fork and exec
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(inherited)

		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
