package export

import (
	"io/fs"
	"syscall"

	"lattice/internal/safefs"
)

func ownerOf(info fs.FileInfo) (uid, gid int) {
	st := info.Sys().(*syscall.Stat_t)
	return int(st.Uid), int(st.Gid)
}

// syncFiles makes all files on the disk of dir durable.
func syncFiles(dir string) error { return safefs.SyncFS(dir) }
