package containerd

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/lazy"
	"lattice/internal/safefs"
)

// attachGranted creates target and mounts a file or directory of a Compose project there. In that mount, the
// container's root acts as the owner, who may be the host's root, so spec is changed to keep the container from leaving
// programs that run with more rights.
func (r *Runtime) attachGranted(spec *specs.Spec, s cells.Spec, m cells.HostMount, target string, base uint32) error {
	source, err := r.cfg.OpenGranted(app.ProjectOf(s.App), app.Volume{Source: m.Dir, ReadOnly: m.ReadOnly, Grant: m.Grant})
	if err != nil {
		return err
	}
	defer source.Close()

	rootUID, rootGID := m.Grant.UID, m.Grant.GID
	if rootUID != 0 && runsAs(spec.Process, rootUID) {
		rootUID, rootGID = cells.SpareID, cells.SpareID // an ID of the host can only stand for one of the container
	}

	tree, err := r.cloneMapped(source, grantedIDs(rootUID, base), grantedIDs(rootGID, base))
	if err != nil {
		return err
	}
	defer unix.Close(tree)

	if err := restrictTree(tree, m.ReadOnly, true); err != nil {
		return err
	}
	if err := attachTree(tree, target); err != nil || m.ReadOnly || s.Privileged {
		return err
	}

	users, _ := user.ParsePasswdFile("/etc/passwd") // an owner who isn't found gets less
	groups, _ := user.ParseGroupFile("/etc/group")
	forbidPrivilegedFiles(spec, canBecomeRoot(m.Grant.UID, users, groups))

	err = protectPrivilegedFiles(source, tree)
	if errors.Is(err, errTooManyFiles) {
		r.cfg.Log.Warn("not all of a directory was searched for set-uid files", "app", s.App, "file", m.Dir, "err", err)
		return nil
	}
	return err
}

// CanMapOwners reports whether the file system of a handle supports ID-mapped mounts.
func (r *Runtime) CanMapOwners(source *os.File) bool {
	tree, err := r.cloneMapped(source, idMappings(firstID), idMappings(firstID))
	if err == nil {
		unix.Close(tree)
	}
	return err == nil
}

// cloneMapped returns a detached, private and ID-mapped copy of the mounts at a handle. The caller must close it.
func (r *Runtime) cloneMapped(source *os.File, users, groups []specs.LinuxIDMapping) (int, error) {
	held, err := r.holdUserNamespace(users, groups, 0)
	if err != nil {
		return 0, err
	}
	defer held.close()

	ns, err := held.open()
	if err != nil {
		return 0, err
	}
	defer ns.Close()

	tree, err := cloneTree(source)
	if err != nil {
		return 0, err
	}

	const all = unix.AT_EMPTY_PATH | unix.AT_RECURSIVE
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(ns.Fd())}
	if err = unix.MountSetattr(tree, "", all, &attr); err != nil {
		err = unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr) // another file system may be mounted in it
	}
	if err := errors.Join(err, unix.MountSetattr(tree, "", all, &unix.MountAttr{Propagation: unix.MS_PRIVATE})); err != nil {
		unix.Close(tree)
		return 0, os.NewSyscallError("mount_setattr", err)
	}
	return tree, nil
}

// userVariable matches the variables that tell an image which user to become after it has started as root.
var userVariable = lazy.Regexp(`^(\w+_)?(P?UID|USER_?ID|WWWUSER)$`)

// runsAs reports whether a process does its work as a user.
func runsAs(p *specs.Process, uid uint32) bool {
	return p.User.UID == uid || (p.User.UID == 0 && slices.ContainsFunc(p.Env, func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		return value == strconv.FormatUint(uint64(uid), 10) && userVariable().MatchString(name)
	}))
}

// grantedIDs returns the mapping of a mount, for users or groups, in which the container's root is root on the disk. All other IDs
// are the same on both sides, as in Docker, with two exceptions: the container's ID that equals root is cells.SpareID on the
// disk, and unless root is 0, the disk's 0 is nobody in the container, whose capabilities don't apply to such files.
//
// In the mapping of a mount, ContainerID is the ID on the disk.
func grantedIDs(root, base uint32) (ids []specs.LinuxIDMapping) {
	special := map[uint32]uint32{root: base}
	if root != 0 {
		special[0] = 0
		if base == 0 { // a privileged container has all IDs
			special[0] = cells.SpareID
		}
	}
	if root != 0 && root != cells.SpareID && (root < highIDs || base == 0) {
		special[cells.SpareID] = uint32(hostID(base, int(root)))
	}

	bounds := []uint32{0, 1, root, root + 1, cells.SpareID, rangeSize, highIDs}
	slices.Sort(bounds)
	bounds = slices.Compact(bounds)
	for i, from := range bounds[:len(bounds)-1] {
		if to, ok := special[from]; ok {
			ids = append(ids, specs.LinuxIDMapping{ContainerID: from, HostID: to, Size: 1})
		} else if from < highIDs {
			ids = append(ids, specs.LinuxIDMapping{ContainerID: from, HostID: uint32(hostID(base, int(from))), Size: bounds[i+1] - from})
		}
	}
	return ids
}

// modeArguments are the system calls that set the mode of a file, with the number of that argument. mkdir ignores the set-ID bits.
var modeArguments = map[string]uint{
	"chmod": 1, "fchmod": 1, "fchmodat": 2, "fchmodat2": 2, "creat": 1, "open": 2, "openat": 3, "mknod": 1, "mknodat": 2,
}

// forbidPrivilegedFiles keeps a container from setting set-uid and set-gid bits and file capabilities. The kernel can't
// do that for a single mount, so the restriction applies to all of the container's files. A second call changes
// nothing.
//
// With attributes, the container can still set ACLs, which entrypoints use. A user of the host can abuse that: a file
// that the user has made set-gid, but not executable, keeps the bit when the container gives the file to the group disk
// and makes it executable with an ACL.
func forbidPrivilegedFiles(spec *specs.Spec, attributes bool) {
	caps := spec.Process.Capabilities
	for _, set := range []*[]string{&caps.Bounding, &caps.Permitted, &caps.Effective, &caps.Inheritable, &caps.Ambient} {
		*set = slices.DeleteFunc(slices.Clone(*set), func(c string) bool { return c == "CAP_SETFCAP" })
	}

	var rules []specs.LinuxSyscall
	for _, rule := range spec.Linux.Seccomp.Syscalls {
		if rule.Action != specs.ActAllow || len(rule.Args) > 0 {
			rules = append(rules, rule)
			continue
		}

		var others []string
		for _, name := range rule.Names {
			switch mode, hasMode := modeArguments[name]; {
			case hasMode:
				rules = append(rules, allowIfClear(name, mode, unix.S_ISUID|unix.S_ISGID))
				if strings.HasPrefix(name, "open") { // the mode may be anything if no file is created
					rules = append(rules, allowIfClear(name, mode-1, unix.O_CREAT|unix.O_TMPFILE&^unix.O_DIRECTORY))
				}
			case name == "openat2", strings.HasPrefix(name, "io_uring"): // a filter can't see their modes; programs do without them
				missing := uint(unix.ENOSYS)
				rules = append(rules, specs.LinuxSyscall{Names: []string{name}, Action: specs.ActErrno, ErrnoRet: &missing})
			case !attributes && strings.Contains(name, "setxattr"): // looks like a file system without attributes
				unsupported := uint(unix.EOPNOTSUPP)
				rules = append(rules, specs.LinuxSyscall{Names: []string{name}, Action: specs.ActErrno, ErrnoRet: &unsupported})
			default:
				others = append(others, name)
			}
		}

		rule.Names = others
		if len(others) > 0 {
			rules = append(rules, rule)
		}
	}
	spec.Linux.Seccomp.Syscalls = rules
}

// canBecomeRoot reports whether a user of the host is root, or in a group whose members usually get root's rights.
func canBecomeRoot(uid uint32, users []user.User, groups []user.Group) bool {
	i := slices.IndexFunc(users, func(u user.User) bool { return u.Uid == int(uid) })
	return uid == 0 || (i >= 0 && slices.ContainsFunc(groups, func(g user.Group) bool {
		return slices.Contains([]string{"sudo", "wheel", "docker"}, g.Name) && slices.Contains(g.List, users[i].Name)
	}))
}

// idOwner returns the name under which a container gets a range of IDs. A container that writes to a granted mount gets
// a different range from the app's other containers. Otherwise it could pass an open file to a container that may set
// any mode.
func idOwner(s cells.Spec) string {
	if slices.ContainsFunc(s.HostMounts, func(m cells.HostMount) bool { return m.Grant != app.Grant{} && !m.ReadOnly }) {
		return s.App + " granted"
	}
	return s.App
}

// allowIfClear allows a system call if all the given bits are clear in an argument.
func allowIfClear(name string, argument uint, bits uint64) specs.LinuxSyscall {
	return specs.LinuxSyscall{
		Names:  []string{name},
		Action: specs.ActAllow,
		Args:   []specs.LinuxSeccompArg{{Index: argument, Value: bits, Op: specs.OpMaskedEqual}},
	}
}

// maxSearchedFiles limits how long protectPrivilegedFiles delays a start.
const maxSearchedFiles = 200_000

var errTooManyFiles = errors.New("it has too many files, or is nested too deeply")

// protectPrivilegedFiles makes the set-uid and set-gid programs and programs with capabilities read-only in tree, which
// is an attached, private copy of source. Writing to such programs would take their privileges away, but not through
// mmap.
func protectPrivilegedFiles(source *os.File, tree int) error {
	info, err := source.Stat()
	if err != nil {
		return err
	}
	if !info.IsDir() {
		if isPrivileged(source, info) {
			return restrictTree(tree, true, true)
		}
		return nil
	}

	dir, err := safefs.OpenHandle(source)
	if err != nil {
		return err
	}
	defer dir.Close()

	fd, err := unix.FcntlInt(uintptr(tree), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}

	top := os.NewFile(uintptr(fd), source.Name())
	defer top.Close()

	var failed error
	left := maxSearchedFiles
	err = dir.Walk(func(e safefs.Entry) error {
		left--
		if left < 0 {
			return errTooManyFiles
		}
		if e.Mode().IsRegular() && e.Mode()&(0o111|fs.ModeSetuid|fs.ModeSetgid) != 0 {
			failed = protectIfPrivileged(top, e.Path)
		}
		return failed
	})
	if err != nil && failed == nil { // a container's changes to the directory must not prevent the next start
		return errors.Join(errTooManyFiles, err)
	}
	return failed
}

// protectIfPrivileged mounts a file below top read-only on itself if it is a privileged program.
func protectIfPrivileged(top *os.File, name string) error {
	f, err := safefs.Handle(top, name, safefs.NoLinks)
	if err != nil {
		return nil // it has just been removed
	}
	defer f.Close()

	if info, err := f.Stat(); err != nil || !isPrivileged(f, info) {
		return err
	}

	tree, err := cloneTree(f)
	if err != nil {
		return err
	}
	defer unix.Close(tree)

	if err := restrictTree(tree, true, true); err != nil {
		return err
	}

	err = unix.MoveMount(tree, "", int(f.Fd()), "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	return os.NewSyscallError("move_mount", err)
}

// isPrivileged reports whether a handle is for a program that runs with more rights than its caller has.
func isPrivileged(f *os.File, info fs.FileInfo) bool {
	_, err := unix.Getxattr("/proc/self/fd/"+strconv.Itoa(int(f.Fd())), "security.capability", nil)
	return info.Mode().IsRegular() && (info.Mode()&(fs.ModeSetuid|fs.ModeSetgid) != 0 || err == nil || errors.Is(err, unix.EOVERFLOW))
}
