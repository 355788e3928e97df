package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/safefs"
)

// adaptToFork turns the exact copy of a mounted directory into a volume that looks the same to containers. If a single file was
// mounted, file is its name in dir.
func adaptToFork(ctx context.Context, dir string, s sessions.BackupSource, file string) error {
	return safefs.In(dir, func(volume *safefs.Dir) error {
		linked := map[uint64]bool{} // by inode; a second change would give the file another owner
		err := volume.Walk(func(e safefs.Entry) error {
			switch st := e.Sys().(*syscall.Stat_t); {
			case file == "" && !s.Fork.Wants(e.Path):
				if err := e.Dir.RemoveAll(e.Name()); err != nil {
					return err
				}
				return skip(e)
			case linked[st.Ino]:
				return nil
			case st.Nlink > 1 && !e.IsDir():
				linked[st.Ino] = true
			}
			return cmp.Or(giveToContainer(e.Dir, e.Name(), e, s.Directory), context.Cause(ctx))
		})
		if err != nil {
			return err
		}
		if err := recordOwner(volume, s.Directory.Grant); err != nil {
			return err
		}

		if file != "" {
			name := path.Join(app.SingleFileDir, path.Base(s.Directory.Data("", 0).Path))
			return errors.Join(volume.Mkdir(app.SingleFileDir, 0o755), volume.Rename(file, name))
		}
		top, err := volume.Lstat(".")
		if err != nil {
			return err
		}
		return giveToContainer(volume, ".", top, s.Directory)
	})
}

// giveToContainer gives a file the owner that the containers of a mount have seen.
func giveToContainer(dir *safefs.Dir, name string, info fs.FileInfo, mount app.Volume) error {
	st := info.Sys().(*syscall.Stat_t)
	uid, gid := containerID(st.Uid, mount.Grant.UID, mount), containerID(st.Gid, mount.Grant.GID, mount)
	if uid == st.Uid && gid == st.Gid {
		return nil
	}

	if err := dir.Lchown(name, int(uid), int(gid)); err != nil || info.Mode()&(fs.ModeSetuid|fs.ModeSetgid) == 0 {
		return err
	}
	return dir.Chmod(name, info.Mode()) // chown has removed these bits
}

// containerID returns the ID under which containers see a user or group of the host in a mount. granted is the grant's user or group.
func containerID(id, granted uint32, mount app.Volume) uint32 {
	root := granted
	if !mount.IsGranted() {
		root = cells.NobodyID
	}

	switch {
	case isContainerID(id): // the file system can't map IDs, as with NFS
		return id % cells.IDRangeSize
	case id == root:
		return 0
	case id == 0:
		return cells.NobodyID
	case id == cells.SpareID && granted != 0:
		return granted
	}
	return id
}

func isContainerID(id uint32) bool { return id >= cells.FirstContainerID && id < 1<<31 }

// recordOwner sets cells.GrantedOwnerAttribute.
func recordOwner(volume *safefs.Dir, g app.Grant) error {
	if g.UID == 0 {
		return nil
	}

	top, err := volume.File()
	if err != nil {
		return err
	}
	defer top.Close()
	if err := unix.Fsetxattr(int(top.Fd()), cells.GrantedOwnerAttribute, fmt.Appendf(nil, "%d:%d", g.UID, g.GID), 0); err != nil {
		return fmt.Errorf("record the owner of the directory: %w", err)
	}
	return nil
}

// isClosedIn is isClosed for any kind of mounted directory. NFS doesn't map IDs, so there containers can't act as the server's users.
func isClosedIn(info fs.FileInfo, mount app.Volume) bool {
	switch {
	case mount.IsGranted():
		return isClosed(info, mount.Grant)
	case mount.IsHostPath():
		return isClosed(info, app.Grant{UID: cells.NobodyID, GID: cells.NobodyID})
	}

	need := fs.FileMode(unix.S_IROTH)
	if info.IsDir() {
		need |= unix.S_IXOTH
	}
	owner := info.Sys().(*syscall.Stat_t).Uid
	return info.Mode()&need != need && owner != cells.NobodyID && !isContainerID(owner)
}
