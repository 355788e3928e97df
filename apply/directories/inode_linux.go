package directories

import (
	"io/fs"
	"syscall"
	"time"

	"lattice/internal/safefs"
)

// inodeOf returns the number of a file in its file system.
func inodeOf(name string) (uint64, error) {
	info, err := safefs.Inspect(name)
	if err != nil {
		return 0, err
	}
	return info.Sys().(*syscall.Stat_t).Ino, nil
}

// changeTime returns when a file was last changed. Unlike the time of modification, no copy preserves it.
func changeTime(info fs.FileInfo) time.Time {
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
}
