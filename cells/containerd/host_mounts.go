package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/cells"
)

// nobody is the host's user without any rights. The root of a container is this user in
// folders of the host.
const nobody = 65534

// addHostMounts adds files and folders of the host, with the same users as on the host but for
// root. What is mounted is first attached to a folder of our own, because a container that can
// write to its surroundings could replace it by a link before runc mounts it. removeHostMounts
// must be called once runc has mounted it.
func (r *Runtime) addHostMounts(spec *specs.Spec, s cells.Spec, user, base uint32) error {
	for i, m := range s.HostMounts {
		target := filepath.Join(r.hostMountsDir(), fmt.Sprintf("%s-%d", s.GUID, i))
		if err := r.attachHostPath(m, target, user, base); err != nil {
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

// detachCopy unmounts a copy of mounts of the host. It first makes it private, or else the disks
// that the host has mounted in the original would be unmounted too.
func detachCopy(target string) error {
	if err := unix.Mount("", target, "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
		return err
	}
	return unix.Unmount(target, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
}

// attachHostPath mounts m.Dir at target, which it creates. base is the host ID of the
// container's root, and user the ID in the container to which a new folder belongs.
func (r *Runtime) attachHostPath(m cells.HostMount, target string, user, base uint32) error {
	source, err := openBeneath(m, ownerOnHost(user, base))
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(target), 0o711)
	}
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.Mkdir(target, 0o700)
	} else {
		err = os.WriteFile(target, nil, 0o600)
	}
	if err != nil {
		return err
	}
	tree, err := r.cloneForContainer(source, base)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	return os.NewSyscallError("move_mount", unix.MoveMount(tree, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH))
}

// ownerOnHost returns the host's ID of a user of a container, in folders of the host.
func ownerOnHost(user, base uint32) int {
	if base != 0 && user == 0 {
		return nobody
	}
	return int(user)
}

// openBeneath opens m.Dir. Links are followed only within m.Root. A missing folder is created,
// as by Docker.
func openBeneath(m cells.HostMount, owner int) (*os.File, error) {
	at, err := os.OpenFile(m.Root, unix.O_PATH, 0)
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
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS}
	open := func(name string) (int, error) { return unix.Openat2(int(at.Fd()), name, &how) }
	fd, err := open(inside)
	if errors.Is(err, unix.ENOENT) && !m.ReadOnly {
		err = createFolders(open, inside, owner)
		if err == nil {
			fd, err = open(inside)
		}
	}
	switch {
	case errors.Is(err, unix.EXDEV):
		return nil, fmt.Errorf("a link in it leads out of %s, which apps may use", m.Root)
	case errors.Is(err, unix.ENOENT):
		return nil, errors.New("it doesn't exist on this cell: create it")
	case err != nil:
		return nil, os.NewSyscallError("open", err)
	}
	return os.NewFile(uintptr(fd), m.Dir), nil
}

// createFolders creates the folders of a path that are missing. open opens the existing ones.
func createFolders(open func(string) (int, error), name string, owner int) error {
	parts := strings.Split(name, "/")
	for i := range parts {
		dir := strings.Join(parts[:i+1], "/")
		fd, err := open(dir)
		if err == nil {
			unix.Close(fd)
			continue
		}
		parent, err := open(filepath.Dir(dir))
		if err != nil {
			return err
		}
		err = unix.Mkdirat(parent, parts[i], 0o755)
		if err == nil {
			err = unix.Fchownat(parent, parts[i], owner, owner, unix.AT_SYMLINK_NOFOLLOW)
		}
		unix.Close(parent)
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return os.NewSyscallError("mkdir", err)
		}
	}
	return nil
}

// cloneForContainer returns a detached copy of the mount in which the users of the container
// are those of the host with the same IDs, and its root is nobody. On a file system that
// can't do that, and for a container without a user namespace, the users stay as they are.
func (r *Runtime) cloneForContainer(source *os.File, base uint32) (int, error) {
	tree, err := unix.OpenTree(int(source.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return 0, os.NewSyscallError("open_tree", err)
	}
	if base == 0 {
		return tree, nil
	}
	ids := []specs.LinuxIDMapping{{ContainerID: 1, HostID: base + 1, Size: nobody - 1}, {ContainerID: nobody, HostID: base, Size: 1}}
	users, err := r.newUserNamespace(append(ids, idMappings(base)[1:]...))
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
