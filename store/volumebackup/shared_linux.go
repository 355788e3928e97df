package volumebackup

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// IsShared reports whether other machines may see the same backups at a Config.Location: the location is on a server,
// or on a kind of file system that can be mounted over a network.
func IsShared(location string) bool {
	if strings.Contains(location, "://") {
		return true
	}

	var info unix.Statfs_t
	if errors.Is(unix.Statfs(location, &info), fs.ErrNotExist) && location != filepath.Dir(location) {
		return IsShared(filepath.Dir(location))
	}

	return slices.Contains([]uint32{
		unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC,
		unix.V9FS_MAGIC, unix.FUSE_SUPER_MAGIC,
	}, uint32(info.Type))
}

// limitUnsent keeps little data waiting in a socket. Otherwise a slow link could look stalled while megabytes drain from it.
func limitUnsent(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, 128<<10) })
}
