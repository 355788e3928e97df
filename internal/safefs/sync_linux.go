package safefs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// SyncFS writes everything on the file system of dir to the disk. That is much faster than syncing thousands of
// files one by one, but also waits for what others have written there.
func SyncFS(dir string) error {
	return In(dir, func(d *Dir) error {
		f, err := d.File()
		if err != nil {
			return err
		}
		return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
	})
}
