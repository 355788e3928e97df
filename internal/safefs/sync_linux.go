package safefs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// SyncFS writes everything on the file system of dir to the disk. That is much faster than syncing thousands of files
// individually, but also waits for the writes of other programs.
func SyncFS(dir string) error {
	return In(dir, func(d *Dir) error {
		f, err := d.File()
		if err != nil {
			return err
		}
		return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
	})
}
