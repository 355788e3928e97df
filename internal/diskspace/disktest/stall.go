package disktest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/internal/diskspace"
)

// StallFreeing simulates a disk that takes until the end of the test to free the files that diskspace.Remove has
// deleted. unfreed returns the former paths of such files below dir. Files that were deleted in another way, and so
// have made their caller wait, aren't included.
func StallFreeing(t testing.TB, dir string) (unfreed func() []string) {
	t.Helper()
	if diskspace.Measure(dir).Room() < 1<<30 {
		t.Skip("the disk is nearly full")
	}

	f, err := os.CreateTemp(t.TempDir(), "")
	if err != nil || os.Remove(f.Name()) != nil {
		t.Fatal("can't create and delete a file:", err)
	}

	diskspace.Close(slowFile{f, t.Context().Done()})
	return func() (paths []string) {
		fds, _ := filepath.Glob("/proc/self/fd/*")
		for _, fd := range fds {
			link, _ := os.Readlink(fd)
			if path, deleted := strings.CutSuffix(link, " (deleted)"); deleted && strings.HasPrefix(path, dir) {
				paths = append(paths, path)
			}
		}
		return paths
	}
}

type slowFile struct {
	*os.File
	done <-chan struct{}
}

func (f slowFile) Close() error {
	<-f.done
	return f.File.Close()
}
