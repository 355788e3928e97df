package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	continuity "github.com/containerd/continuity/fs"
	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/cells"
)

// addMounts adds the folders that outlive the container. If the file system
// supports id-mapped mounts, files are stored with the user IDs seen inside the
// container, so that the next container can use them although its host IDs may
// differ. Otherwise the files are changed to the host IDs of this container.
func (r *Runtime) addMounts(ctx context.Context, spec *specs.Spec, s cells.Spec, img *image, u *user.ExecUser, base uint32) error {
	for _, m := range s.Mounts {
		out := specs.Mount{Destination: m.Path, Type: "bind", Source: m.Dir, Options: []string{"rbind", "nosuid", "nodev", "rw"}}
		if m.ReadOnly {
			out.Options[3] = "ro"
		}
		owner := base
		if base != 0 && r.supportsIDMap(m.Dir) {
			owner = 0
			out.Options = append(out.Options, "idmap")
			out.UIDMappings, out.GIDMappings = spec.Linux.UIDMappings, spec.Linux.GIDMappings
		}
		if !m.NFS {
			if err := r.prepareVolume(ctx, s.GUID, img, m, u, owner); err != nil {
				return fmt.Errorf("volume at %s: %w", m.Path, err)
			}
		}
		spec.Mounts = append(spec.Mounts, out)
	}
	return nil
}

// supportsIDMap reports whether the folder's file system supports id-mapped
// mounts, by creating a detached one.
func (r *Runtime) supportsIDMap(dir string) bool {
	userns, err := r.newUserNamespace(idMappings(firstID))
	if err != nil {
		return false
	}
	defer userns.Close()
	tree, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(tree)
	return unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(userns.Fd())}) == nil
}

// prepareVolume copies the image's content into an empty volume, and moves the
// owners of its files to the ID range that starts with owner. Where the image has
// nothing, a new volume belongs to the user of the container's process. With files
// of the user, it has nothing of the image, like a folder mounted by Docker.
func (r *Runtime) prepareVolume(ctx context.Context, guid string, img *image, m cells.Mount, u *user.ExecUser, owner uint32) error {
	lock, _ := r.volumeLocks.LoadOrStore(m.Dir, &sync.Mutex{}) // other containers may use it, too
	lock.(*sync.Mutex).Lock()
	defer lock.(*sync.Mutex).Unlock()
	if m.Files != "" {
		if err := r.copyFiles(ctx, m, u); err != nil {
			return err
		}
		return chownTree(ctx, m.Dir, owner)
	}
	if err := moveContent(m.Dir); err != nil { // an earlier process was interrupted
		return err
	}
	empty, err := isEmpty(m.Dir)
	if err == nil && empty {
		err = r.fillFromImage(ctx, guid, img, m, u)
	}
	if err != nil {
		return err
	}
	return chownTree(ctx, m.Dir, owner)
}

func isEmpty(dir string) (bool, error) {
	d, err := os.Open(dir)
	if err != nil {
		return false, err
	}
	defer d.Close()
	_, err = d.Readdirnames(1)
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}

// fillFromImage copies what the image has at the volume's path. It copies
// everything or nothing.
func (r *Runtime) fillFromImage(ctx context.Context, guid string, img *image, m cells.Mount, u *user.ExecUser) error {
	return r.withRootfs(ctx, guid, img, func(root string) error {
		src, err := continuity.RootPath(root, m.Path)
		if err != nil {
			return err
		}
		if st, err := os.Stat(src); err != nil || !st.IsDir() {
			return giveToUser(m.Dir, u)
		}
		temp := filepath.Join(filepath.Dir(m.Dir), ".fill-"+filepath.Base(m.Dir))
		if err := os.RemoveAll(temp); err != nil {
			return err
		}
		err = fillVolume(temp, src, 0)
		if err == nil {
			err = os.Rename(temp, cells.VolumeContent(m.Dir))
		}
		if err != nil {
			return errors.Join(err, os.RemoveAll(temp))
		}
		return moveContent(m.Dir)
	})
}

// giveToUser changes the owner of an empty folder that belongs to root.
func giveToUser(dir string, u *user.ExecUser) error {
	base, err := volumeBase(dir)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Lstat(dir, &st); err != nil || st.Uid != base {
		return err
	}
	return os.Lchown(dir, hostID(base, u.Uid), hostID(base, u.Gid))
}

// moveContent moves what was copied for a volume into its folder, if there is
// anything. The folder itself must stay, because containers may have mounted it.
func moveContent(dir string) error {
	from := cells.VolumeContent(dir)
	st, err := os.Lstat(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	entries, err2 := os.ReadDir(from)
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	for _, e := range entries {
		to := filepath.Join(dir, e.Name())
		if _, err := os.Lstat(to); err == nil {
			continue // another container was faster
		}
		if err := os.Rename(filepath.Join(from, e.Name()), to); err != nil {
			return err
		}
	}
	owner := st.Sys().(*syscall.Stat_t)
	return errors.Join(os.Lchown(dir, int(owner.Uid), int(owner.Gid)), os.Chmod(dir, st.Mode()), setVolumeBase(dir, 0), os.RemoveAll(from))
}

// chownTree moves the owners of a volume's files to the IDs with the given base.
func chownTree(ctx context.Context, dir string, base uint32) error {
	now, err := volumeBase(dir)
	if err != nil || now == base {
		return err
	}
	move := func(id uint32) int { return movedID(id, now, base) }
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err = errors.Join(err, ctx.Err()); err != nil || path == dir {
			return err
		}
		return changeOwner(path, move)
	})
	if err == nil {
		err = changeOwner(dir, move) // last: without the attribute, it says whether the work is finished
	}
	if err != nil {
		return fmt.Errorf("change the owners of its files: %w", err)
	}
	return setVolumeBase(dir, base)
}
