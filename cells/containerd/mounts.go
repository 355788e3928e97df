package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// addMounts adds the directories that outlive the container. If the file system supports id-mapped mounts, files are
// stored with the user IDs seen inside the container, so that the next container can use the files although its host
// IDs may differ. Otherwise the files are changed to the host IDs of this container.
func (r *Runtime) addMounts(ctx context.Context, spec *specs.Spec, s cells.Spec, img *image, u *user.ExecUser, base uint32) error {
	for i, m := range s.Mounts {
		out := specs.Mount{Destination: m.Path, Type: "bind", Source: m.Dir, Options: []string{"rbind", "nosuid", "nodev", "rw"}}
		if m.ReadOnly {
			out.Options[3] = "ro"
		}

		owner := base
		if base != 0 && r.supportsIDMap(m.Dir) {
			owner = 0
		}
		isMapped := owner != base

		onDisk := *u
		uid, gid := grantedOwner(m)
		asOwner := isMapped && uid != 0 && runsAs(spec.Process, uid)
		if asOwner {
			onDisk.Uid, onDisk.Gid = swapID(u.Uid, uid), swapID(u.Gid, gid)
		} else if isMapped {
			out.Options = append(out.Options, "idmap")
			out.UIDMappings = spec.Linux.UIDMappings
			out.GIDMappings = spec.Linux.GIDMappings
		}
		if !m.NFS {
			if err := r.prepareVolume(ctx, s, img, m, &onDisk, owner); err != nil {
				return fmt.Errorf("volume at %s: %w", m.Path, err)
			}
		}
		if m.Subpath != "" {
			out.Source = filepath.Join(r.hostMountsDir(), fmt.Sprintf("%s-subpath-%d", s.GUID, i))
			if err := attachSubpath(m, out.Source); err != nil {
				return fmt.Errorf("volume at %s: %w", m.Path, err)
			}
		}
		if asOwner {
			source := out.Source
			out.Source = filepath.Join(r.hostMountsDir(), fmt.Sprintf("%s-owner-%d", s.GUID, i))
			if err := r.attachAsOwner(source, out.Source, uid, gid, base); err != nil {
				return fmt.Errorf("volume at %s: %w", m.Path, err)
			}
		}
		spec.Mounts = append(spec.Mounts, out)
	}

	return nil
}

// forbidBtrfsIoctls denies the ioctls of btrfs, except the ioctls that share extents between files. Otherwise any user
// could create a subvolume, whose files are missing from snapshots and copies without an error.
//
// A filter can't have exceptions to a rule that allows a call. So the filter allows every request whose type differs in
// some bit.
func forbidBtrfsIoctls(filter *specs.LinuxSeccomp) {
	const btrfsType = 0x94 << 8
	allow := func(mask, value uint64) {
		filter.Syscalls = append(filter.Syscalls, specs.LinuxSyscall{
			Names:  []string{"ioctl"},
			Action: specs.ActAllow,
			Args:   []specs.LinuxSeccompArg{{Index: 1, Value: mask, ValueTwo: value, Op: specs.OpMaskedEqual}},
		})
	}

	for i, rule := range filter.Syscalls {
		filter.Syscalls[i].Names = slices.DeleteFunc(rule.Names, func(name string) bool { return name == "ioctl" })
	}
	for bit := uint64(1 << 8); bit < 1<<16; bit <<= 1 {
		allow(bit, ^uint64(btrfsType)&bit)
	}

	for _, request := range []uint64{unix.FICLONE, unix.FICLONERANGE, unix.FIDEDUPERANGE} {
		allow(1<<32-1, request) // the kernel ignores the upper half
	}
}

// attachSubpath mounts a part of a volume at target, where other containers can't swap in a link before runc runs.
func attachSubpath(m cells.Mount, target string) error {
	var source *os.File
	err := safefs.In(m.Dir, func(dir *safefs.Dir) error {
		top, err := dir.File()
		if err != nil {
			return err
		}
		defer top.Close()
		source, err = safefs.Handle(top, m.Subpath, safefs.Beneath)
		return err
	})
	switch {
	case errors.Is(err, unix.EXDEV):
		return fmt.Errorf("its subpath %s is a link that points out of the volume", m.Subpath)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("its subpath %s doesn't exist: create it first, for example with a pre_start hook", m.Subpath)
	case err != nil:
		return err
	}
	defer source.Close()

	tree, err := cloneTree(source)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	return attachTree(tree, target)
}

// supportsIDMap reports whether the directory's file system supports id-mapped
// mounts, by creating a detached one.
func (r *Runtime) supportsIDMap(dir string) bool {
	userns, err := r.newUserNamespace(idMappings(firstID), idMappings(firstID))
	if err != nil {
		return false
	}
	defer userns.Close()

	tree, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(tree)

	return unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{
		Attr_set:  unix.MOUNT_ATTR_IDMAP,
		Userns_fd: uint64(userns.Fd()),
	}) == nil
}

// prepareVolume copies the image's content into an empty volume, and moves the owners of the files to the ID range that
// starts with owner. Where the image has nothing, a new volume belongs to the user of the container's process. A volume
// with files of the user gets nothing of the image, like a directory mounted by Docker.
func (r *Runtime) prepareVolume(ctx context.Context, s cells.Spec, img *image, m cells.Mount, u *user.ExecUser, owner uint32) error {
	defer r.lockVolume(m.Dir)()

	dir, err := safefs.Open(m.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()

	if m.Files != "" {
		if err := r.copyFiles(ctx, dir, m, u); err != nil {
			return err
		}
		if m.Subpath != "" {
			_ = makeDirs(dir, m.Subpath) // as Docker creates a missing directory; if it can't, attachSubpath says why
		}
		return chownTree(ctx, dir, owner)
	}

	if err := moveContent(dir); err != nil { // an earlier process was interrupted
		return err
	}

	empty, err := dir.IsEmpty()
	if err == nil && empty && m.Subpath == "" && !m.NoCopy {
		err = r.withRootfs(ctx, s.GUID, img, func(root *safefs.Dir) error { return r.fillVolume(s, dir, root, m.Path, u) })
	}
	if err != nil {
		return err
	}
	if err := chownTree(ctx, dir, owner); err != nil || m.Subpath == "" || m.NoCopy {
		return err
	}
	return r.fillSubpath(ctx, s.GUID, img, dir, m, owner)
}

// fillSubpath copies what the image has at m.Path to the subpath of a volume, if that is an empty directory.
func (r *Runtime) fillSubpath(ctx context.Context, guid string, img *image, volume *safefs.Dir, m cells.Mount, owner uint32) error {
	dir, err := volume.OpenDir(m.Subpath)
	if err != nil {
		return nil // the subpath is a file, or attachSubpath reports the problem
	}
	defer dir.Close()

	if empty, err := dir.IsEmpty(); !empty {
		return err
	}

	return r.withRootfs(ctx, guid, img, func(root *safefs.Dir) error {
		content, err := openInImage(root, m.Path)
		if content == nil {
			return err
		}
		defer content.Close()
		if err = tarball.Copy(dir, content); err == nil && owner != 0 {
			err = changeOwners(ctx, dir, owner, func(id uint32) int { return hostID(owner, int(id)) })
		}
		return errors.Join(err, safefs.SyncFS(m.Dir))
	})
}

// fillVolume gives the empty volume at path its first content, completely or not at all.
func (r *Runtime) fillVolume(s cells.Spec, dir, image *safefs.Dir, path string, u *user.ExecUser) error {
	content, err := r.openFirstContent(s, image, path)
	if err != nil {
		return err
	}
	if content == nil {
		return giveToUser(dir, u)
	}
	defer content.Close()

	if err := stageContent(dir, content); err != nil {
		return err
	}
	return moveContent(dir)
}

// stageContent copies a directory to where moveContent finds it, completely or not at all.
func stageContent(volume, content *safefs.Dir) error {
	parent, name := filepath.Split(cells.VolumeContent(volume.Path(".")))
	temp := ".fill-" + name
	fill := func(volumes *safefs.Dir) error {
		if err := errors.Join(volumes.RemoveAll(temp), volumes.Mkdir(temp, 0o755)); err != nil {
			return err
		}
		if err := safefs.In(volumes.Path(temp), func(to *safefs.Dir) error { return tarball.Copy(to, content) }); err != nil {
			return err
		}
		if err := safefs.SyncFS(parent); err != nil {
			return err
		}
		return volumes.Rename(temp, name)
	}

	return safefs.In(parent, func(volumes *safefs.Dir) error {
		if err := fill(volumes); err != nil {
			return errors.Join(err, volumes.RemoveAll(temp))
		}
		return nil
	})
}

// giveToUser changes the owner of an empty directory that belongs to root.
func giveToUser(dir *safefs.Dir, u *user.ExecUser) error {
	base, err := volumeBase(dir)
	if err != nil {
		return err
	}
	if info, err := dir.Stat("."); err != nil || info.Sys().(*syscall.Stat_t).Uid != base {
		return err
	}
	return dir.Lchown(".", hostID(base, u.Uid), hostID(base, u.Gid))
}

// moveContent moves any staged content into a volume's directory. The directory itself must stay, because containers
// may have mounted it.
func moveContent(dir *safefs.Dir) error {
	staged := cells.VolumeContent(dir.Path("."))
	from, err := safefs.Open(staged)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer from.Close()

	st, err1 := from.Stat(".")
	entries, err2 := from.ReadDir(0)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}

	for _, e := range entries {
		if err := from.Move(e.Name(), dir); err != nil && !errors.Is(err, fs.ErrExist) { // another container may have been faster
			return err
		}
	}

	owner := st.Sys().(*syscall.Stat_t)
	return errors.Join(dir.Lchown(".", int(owner.Uid), int(owner.Gid)),
		dir.Chmod(".", st.Mode()), setVolumeBase(dir, 0), safefs.RemoveAll(staged), safefs.SyncFS(dir.Path(".")))
}

// chownTree moves the owners of a volume's files to the IDs with the given base.
func chownTree(ctx context.Context, dir *safefs.Dir, base uint32) error {
	now, err := volumeBase(dir)
	if err != nil || now == base {
		return err
	}
	return changeOwners(ctx, dir, base, func(id uint32) int { return movedID(id, now, base) })
}
