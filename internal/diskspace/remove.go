package diskspace

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// Deleting a name is quick. Freeing the file's blocks isn't: it waits for writes that are under way, and may send discards to the
// disk. The kernel does that in the call that drops the last reference, so these functions leave that call to a goroutine.
const (
	maxUnfreed = 1024     // files; beyond that, callers wait
	scarceRoom = 32 << 20 // bytes; with less Room, the space is needed at once
)

// unfreed has the deleted files that are still open, oldest first. A goroutine closes them as long as there are any.
var unfreed struct {
	sync.Mutex
	files []fs.File
}

// Remove is like os.Remove, but doesn't wait for the disk. Unless the disk is nearly full, the space becomes free a
// little later.
func Remove(path string) error {
	defer Keep(path)()
	return os.Remove(path)
}

// RemoveAll is to os.RemoveAll as Remove is to os.Remove.
func RemoveAll(path string) error {
	defer Keep(path)()
	if info, err := os.Lstat(path); err == nil && info.IsDir() {
		entries, _ := os.ReadDir(path)
		for _, e := range entries {
			_ = RemoveAll(filepath.Join(path, e.Name())) // the call below reports what is left
		}
	}
	return os.RemoveAll(path)
}

// Keep keeps the blocks of a file until release is called, so that deleting or replacing the file meanwhile doesn't
// wait for the disk.
func Keep(path string) (release func()) {
	if info, err := os.Lstat(path); err == nil && (info.Mode().IsRegular() || info.IsDir()) && Measure(path).Room() >= scarceRoom {
		if f, err := os.Open(path); err == nil {
			return func() { Close(f) }
		}
	}
	return func() {}
}

// Close closes a file that was only read. A deleted file is closed in the background.
func Close(f fs.File) {
	if info, err := f.Stat(); err != nil || !isDeleted(info) || !closeLater(f) {
		f.Close()
	}
}

func closeLater(f fs.File) bool {
	unfreed.Lock()
	defer unfreed.Unlock()

	if len(unfreed.files) == maxUnfreed {
		return false
	}

	unfreed.files = append(unfreed.files, f)
	if len(unfreed.files) == 1 {
		go closeUnfreed(f)
	}
	return true
}

func closeUnfreed(f fs.File) {
	for f != nil {
		f.Close()
		unfreed.Lock()
		f = nil
		unfreed.files = unfreed.files[1:]
		if len(unfreed.files) > 0 {
			f = unfreed.files[0]
		}
		unfreed.Unlock()
	}
}
