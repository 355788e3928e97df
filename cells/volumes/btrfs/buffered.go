package btrfs

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Buffered returns the bytes that the mounted images below dir have accepted, and have yet to write to their files. That can take a
// CommitInterval. It only reads sysfs, so it neither waits for a disk nor keeps an image from being unmounted.
func Buffered(dir string) (bytes int64) {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}

	attached, _ := filepath.Glob("/sys/fs/btrfs/*/devices/loop*/loop/backing_file") // the pattern is valid
	for _, path := range attached {
		if image, _ := os.ReadFile(path); !strings.HasPrefix(string(image), dir+"/") {
			continue
		}

		fileSystem, _, _ := strings.Cut(path, "/devices/")
		text, _ := os.ReadFile(fileSystem + "/allocation/data/bytes_may_use")
		n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64) // 0 if it has just been unmounted
		bytes += n
	}
	return bytes
}
