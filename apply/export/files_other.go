//go:build !linux

package export

import (
	"io/fs"
	"os"
)

// ownerOf returns the current user, because no cell mounts the files on this system.
func ownerOf(fs.FileInfo) (uid, gid int) { return os.Geteuid(), os.Getegid() }

// syncFiles does nothing, because this system can't sync a whole disk.
func syncFiles(string) error { return nil }
