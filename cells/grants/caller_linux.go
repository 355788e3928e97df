package grants

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
)

// A caller is a user of the host.
type caller struct {
	owner
	groups []int
}

// callerOf asks the kernel who has opened a connection.
func callerOf(conn *net.UnixConn) (who caller, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return who, err
	}

	controlErr := raw.Control(func(fd uintptr) {
		var cred *unix.Ucred
		if cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err != nil {
			return
		}

		who.owner = owner{cred.Uid, cred.Gid}
		groups := make([]uint32, 1<<16) // NGROUPS_MAX
		size := uint32(4 * len(groups))
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		if errno != 0 {
			err = errno
			return
		}

		for _, g := range groups[:size/4] {
			who.groups = append(who.groups, int(g))
		}
	})
	return who, errors.Join(controlErr, err)
}

// act calls do on a thread that uses files as the caller, so that the kernel applies modes, ACLs and all else. With override,
// it may still use all files.
func (who caller) act(override bool, do func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		groups, err := unix.Getgroups()
		if err != nil {
			done <- err
			return
		}

		if err = who.assume(override); err == nil {
			err = do()
		}
		if (caller{groups: groups}).assume(false) == nil { // otherwise the thread ends with the goroutine
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// assume changes the IDs with which this thread, and no other, uses files.
func (who caller) assume(override bool) error {
	err := errors.Join(unix.Setgroups(who.groups), unix.Setfsgid(int(who.gid)), unix.Setfsuid(int(who.uid)))
	uid, _ := unix.SetfsuidRetUid(-1) // the calls don't report failures
	gid, _ := unix.SetfsgidRetGid(-1)
	if err != nil || uint32(uid) != who.uid || uint32(gid) != who.gid {
		return errors.Join(fmt.Errorf("the cell can't act as user %d", who.uid), err)
	}
	if !override {
		return nil
	}

	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	caps := [2]unix.CapUserData{}
	if err := unix.Capget(&header, &caps[0]); err != nil {
		return err
	}

	caps[0].Effective |= 1 << unix.CAP_DAC_OVERRIDE
	return unix.Capset(&header, &caps[0])
}

// findFromRoot is find for any absolute path.
func (who caller) findFromRoot(name string) (found, error) {
	root, err := safefs.Follow("/", nil)
	if err != nil {
		return found{}, err
	}
	defer root.Close()
	return who.find(root, name)
}

// find goes down from a directory to the absolute path name, with the caller's rights and through no link. If the path doesn't
// exist, it returns the last directory on the way that does. The caller must close the result.
func (who caller) find(from *os.File, name string) (f found, err error) {
	err = who.act(false, func() error {
		at, err := safefs.Handle(from, ".", safefs.NoLinks)
		if err != nil {
			return err
		}
		defer func() { at.Close() }()

		reached := from.Name()
		for _, element := range elements(reached, name) {
			next, err := safefs.Handle(at, element, safefs.NoLinks)
			if errors.Is(err, fs.ErrNotExist) {
				break
			}
			if err != nil {
				return err
			}

			at.Close()
			at = next
			reached = path.Join(reached, element)
		}

		if err := syscall.Fstat(int(at.Fd()), &f.stat); err != nil {
			return err
		}

		f.writable = unix.Faccessat2(int(at.Fd()), "", unix.R_OK|unix.W_OK, unix.AT_EACCESS|unix.AT_EMPTY_PATH) == nil
		fd, err := unix.FcntlInt(at.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		f.File = os.NewFile(uintptr(fd), reached)
		return err
	})
	if err != nil {
		return found{}, fmt.Errorf("user %d can't reach %s: %w", who.uid, name, err)
	}
	return f, nil
}
