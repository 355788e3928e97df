package apply

import (
	"syscall"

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
