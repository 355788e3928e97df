//go:build unix

package tarball

import (
	"io/fs"
	"syscall"

	"lattice/internal/safefs"
)

// inodeOf returns the file's inode, and whether it has several names.
func inodeOf(info fs.FileInfo) (inode, bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return inode{}, false
	}
	return inode{uint64(st.Dev), uint64(st.Ino)}, st.Nlink > 1
}

// chown changes the owner of a file, not following links.
func chown(root *safefs.Dir, name string, uid, gid int) error { return root.Lchown(name, uid, gid) }
