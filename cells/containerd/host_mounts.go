package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// nobody is the host's user without any rights. The root of a container is this user in
// directories of the host.
const nobody = cells.NobodyID

// addHostMounts adds files and directories of the host, with the same users as on the host except for root. Each source
// is first attached to a private directory, because a container that can write to a parent directory could swap in a
// link before runc runs. removeHostMounts must be called once runc has made the mounts.
func (r *Runtime) addHostMounts(spec *specs.Spec, s cells.Spec, user, base uint32) error {
	for i, m := range s.HostMounts {
		target := filepath.Join(r.hostMountsDir(), fmt.Sprintf("%s-%d", s.GUID, i))
		var err error
		if m.Grant != (app.Grant{}) {
			err = r.attachGranted(spec, s, m, target, base)
		} else {
			err = r.attachHostPath(m, target, user, base)
		}
		if err != nil {
			return fmt.Errorf("mount %s of the host: %w", m.Dir, err)
		}

		options := []string{"rbind", "nosuid", "rw"}
		if m.ReadOnly {
			options[2] = "ro"
		}
		if !s.Privileged {
			options = append(options, "nodev")
		}
		spec.Mounts = append(spec.Mounts, specs.Mount{Destination: m.Path, Type: "bind", Source: target, Options: options})
	}

	return nil
}

func (r *Runtime) hostMountsDir() string { return filepath.Join(r.cfg.State, "mounts") }

// removeHostMounts removes what was mounted on the host to start a container, or all
// containers if guid is empty.
func (r *Runtime) removeHostMounts(guid string) error {
	guid = cmp.Or(guid, "*")
	all, err1 := filepath.Glob(filepath.Join(r.hostMountsDir(), guid+"-*"))
	layers, err2 := filepath.Glob(r.mappedLayersDir(guid))
	err := errors.Join(err1, err2)

	for _, target := range append(all, layers...) {
		for detachCopy(target) == nil { // it may be there twice
		}
		err = errors.Join(err, os.Remove(target)) // never more: it would delete the host's files if something was still mounted
	}
	return err
}

// detachCopy unmounts a copy of mounts of the host. The copy is first made private, or else the disks that the host has
// mounted in the original would be unmounted too.
func detachCopy(target string) error {
	if err := unix.Mount("", target, "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
		return err
	}
	return unix.Unmount(target, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
}

// attachHostPath mounts m.Dir at target, which it creates. base is the host ID of the
// container's root, and user the ID in the container to which a new directory belongs.
func (r *Runtime) attachHostPath(m cells.HostMount, target string, user, base uint32) error {
	source, err := openBeneath(m, ownerOnHost(user, base))
	if err != nil {
		return err
	}
	defer source.Close()

	tree, err := r.cloneForContainer(source, base)
	if err != nil {
		return err
	}
	defer unix.Close(tree)

	if err := restrictTree(tree, m.ReadOnly, base != 0); err != nil {
		return err
	}
	return attachTree(tree, target)
}

// attachTree mounts a detached mount at target, which it creates.
func attachTree(tree int, target string) error {
	var st unix.Stat_t
	if err := unix.Fstat(tree, &st); err != nil {
		return os.NewSyscallError("fstat", err)
	}

	mounts, err := safefs.Make(filepath.Dir(target), 0o711)
	if err != nil {
		return err
	}
	defer mounts.Close()

	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		err = mounts.Mkdir(filepath.Base(target), 0o700)
	} else {
		err = mounts.WriteFile(filepath.Base(target), strings.NewReader(""))
	}
	if err != nil {
		return err
	}
	return os.NewSyscallError("move_mount", unix.MoveMount(tree, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH))
}

// restrictTree applies the options of a mount to all submounts, too. runc only changes the top mount.
func restrictTree(tree int, readOnly, noDevices bool) error {
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NOSUID}
	if readOnly {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
		attr.Propagation = unix.MS_PRIVATE // a disk that the host mounts later would be writable
	}
	if noDevices {
		attr.Attr_set |= unix.MOUNT_ATTR_NODEV
	}

	err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attr)
	if errors.Is(err, unix.ENOSYS) {
		return nil // before Linux 5.12
	}
	return os.NewSyscallError("mount_setattr", err)
}

// ownerOnHost returns the host's ID of a user of a container, in directories of the host.
func ownerOnHost(user, base uint32) int {
	if base != 0 && user == 0 {
		return nobody
	}
	return int(user)
}

// openBeneath returns a handle of m.Dir. Links are followed only within m.Root. A missing directory is
// created, as by Docker.
func openBeneath(m cells.HostMount, owner int) (*os.File, error) {
	at, err := openAllowed(m.Root, m.Writable)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s doesn't exist on this cell: create it, or mount its disk", m.Root)
	}
	if err != nil {
		return nil, err
	}

	inside := strings.Trim(strings.TrimPrefix(m.Dir, m.Root), "/")
	if inside == "" {
		return at, nil
	}
	defer at.Close()

	source, err := safefs.Handle(at, inside, safefs.Beneath)
	if errors.Is(err, unix.ENOENT) && !m.ReadOnly {
		if err = createDirs(at, inside, owner); err == nil {
			source, err = safefs.Handle(at, inside, safefs.Beneath)
		}
	}

	switch {
	case errors.Is(err, unix.EXDEV):
		return nil, fmt.Errorf("a link in it points outside %s, which apps may use", m.Root)
	case errors.Is(err, unix.ENOENT):
		return nil, errors.New("it doesn't exist on this cell: create it")
	}
	return source, err
}

// openAllowed returns a handle of a path that the cell's owner has allowed. The owner's links are followed, except in
// writable directories: an app can replace an allowed path inside another allowed path with a link.
func openAllowed(path string, writable []string) (*os.File, error) {
	return safefs.Follow(path, func(link string, _ fs.FileInfo) error {
		for _, dir := range writable {
			resolved, err := safefs.Follow(dir, func(string, fs.FileInfo) error { return nil })
			if err != nil {
				continue // such as a disk that isn't mounted
			}
			resolved.Close()
			if resolved.Name() != "/" && isBelow(link, resolved.Name()) { // with /, apps may use everything anyway
				return fmt.Errorf("%s is a symbolic link in %s, which apps can change: allow its target with --allow-path, and use that", link, dir)
			}
		}

		return nil
	})
}

// createDirs creates the missing directories of a path below the handle at.
func createDirs(at *os.File, name string, owner int) error {
	root, err := safefs.OpenHandle(at)
	if err != nil {
		return err
	}
	defer root.Close()

	path := "."
	for element := range strings.SplitSeq(name, "/") {
		path = filepath.Join(path, element)
		err := root.Mkdir(path, 0o755)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return err
		}
		if err := chownIfEmpty(root, path, owner); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}

	return nil
}

// chownIfEmpty changes the owner of a new directory, unless an app has replaced the directory.
func chownIfEmpty(root *safefs.Dir, name string, owner int) error {
	dir, err := root.OpenDir(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	if empty, err := dir.IsEmpty(); !empty {
		return err
	}
	return dir.Lchown(".", owner, owner)
}

// cloneTree returns a detached copy of the mounts at and below a handle. The caller must close it.
func cloneTree(source *os.File) (int, error) {
	tree, err := unix.OpenTree(int(source.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	return tree, os.NewSyscallError("open_tree", err)
}

// cloneForContainer returns a detached copy of the mount in which the users of the container map to the host's users
// with the same IDs, and the container's root is nobody. On a file system that can't do that, and for a container
// without a user namespace, the users aren't mapped.
func (r *Runtime) cloneForContainer(source *os.File, base uint32) (int, error) {
	info, err := source.Stat()
	if err != nil {
		return 0, err
	}

	tree, err := cloneTree(source)
	if err != nil || base == 0 {
		return tree, err
	}

	users, err := r.newUserNamespace(hostPathIDs(info, base))
	if err != nil {
		unix.Close(tree)
		return 0, err
	}
	defer users.Close()

	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(users.Fd())}
	if unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attr) != nil {
		_ = unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr) // another file system may be mounted in it
	}
	return tree, nil
}

// hostPathIDs returns the mappings for a mount of top, a file or directory of the host.
//
// The kernel lets nobody change or delete a file whose owner or group isn't mapped, regardless of the mode. That
// protects root's files also in the directories of other users, so the user root is only mapped if root has made top
// writable for everyone. The container then has the rights of any user over root's files: capabilities don't apply to
// an ID that the container doesn't have.
func hostPathIDs(top fs.FileInfo, base uint32) (users, groups []specs.LinuxIDMapping) {
	users = append([]specs.LinuxIDMapping{
		{ContainerID: 1, HostID: base + 1, Size: nobody - 1}, {ContainerID: nobody, HostID: base, Size: 1},
	}, idMappings(base)[1:]...)
	groups = append([]specs.LinuxIDMapping{{ContainerID: 0, HostID: 0, Size: 1}}, users...)
	if top.Sys().(*syscall.Stat_t).Uid == 0 && top.Mode()&0o002 != 0 && top.IsDir() {
		users = groups
	}
	return users, groups
}
