package doctor

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
)

// checkOverlay mounts an overlay in a separate mount namespace.
func checkOverlay(dataDir string) app.Finding {
	const fix = "load the module (modprobe overlay), and put the data directory on ext4, xfs or btrfs"
	if os.Geteuid() != 0 {
		return unknown("overlayfs", "only root can check it")
	}

	base := existingParent(dataDir)
	dir, err := os.MkdirTemp(base, ".lattice-doctor-")
	if err != nil {
		return unknown("overlayfs", "can't create a directory in %s to check it: %v", base, err)
	}
	defer os.RemoveAll(dir)

	if err := inMountNamespace(func() error { return mountOverlay(dir) }); err != nil {
		return broken("overlayfs", fix, "containers can't store their files on %s: %v", base, err)
	}
	return ok("overlayfs", "works on %s", base)
}

// existingParent returns the closest existing directory at or above dir.
func existingParent(dir string) string {
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

func mountOverlay(dir string) error {
	for _, name := range []string{"lower", "upper", "work", "merged"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			return err
		}
	}

	at := func(name string) string { return filepath.Join(dir, name) }
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", at("lower"), at("upper"), at("work"))
	if err := unix.Mount("overlay", at("merged"), "overlay", 0, options); err != nil {
		return err
	}

	err := os.WriteFile(filepath.Join(at("merged"), "file"), []byte("x"), 0o600)
	return errors.Join(err, unix.Unmount(at("merged"), unix.MNT_DETACH))
}

// inMountNamespace runs f on a thread with its own mount namespace, so that its
// mounts are invisible to other processes and vanish with the thread.
func inMountNamespace(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS)
		if err == nil {
			err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
		}
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

// checkUserNamespaces starts this program in a user namespace.
func checkUserNamespaces(ctx context.Context) app.Finding {
	const fix = "enable them: sysctl user.max_user_namespaces=15000, and on Debian kernel.unprivileged_userns_clone=1"
	self, err := os.Executable()
	if err != nil {
		return unknown("user namespaces", "can't find our own executable to check them with: %v", err)
	}

	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	cmd := exec.CommandContext(ctx, self, "--version")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
	}
	if err := cmd.Start(); err != nil {
		return broken("user namespaces", fix, "can't start a process in one: %v", err)
	}

	_ = cmd.Wait() // a successful start is enough
	return ok("user namespaces", "work")
}

const nftGetGeneration = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN

// checkNftables asks the kernel for the generation number of its rule set, which
// changes nothing.
func checkNftables() app.Finding {
	const fix = "load the module (modprobe nf_tables), or use a kernel with CONFIG_NF_TABLES"
	s, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return broken("nftables", fix, "the kernel has no netfilter: %v", err)
	}
	defer unix.Close(s)

	if err := queryNftables(s); errors.Is(err, unix.EPERM) {
		return unknown("nftables", "only root can check it")
	} else if err != nil {
		return broken("nftables", fix, "the kernel does not support nftables: %v", err)
	}
	return ok("nftables", "available")
}

// queryNftables sends a netlink message and waits for the reply: a header (length,
// type, flags, sequence, port), followed by family, version and resource.
func queryNftables(s int) error {
	if err := unix.SetsockoptTimeval(s, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 5}); err != nil {
		return err
	}

	msg := make([]byte, unix.NLMSG_HDRLEN+4)
	binary.NativeEndian.PutUint32(msg, uint32(len(msg)))
	binary.NativeEndian.PutUint16(msg[4:], nftGetGeneration)
	binary.NativeEndian.PutUint16(msg[6:], unix.NLM_F_REQUEST)
	if err := unix.Sendto(s, msg, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}

	answer := make([]byte, 4096)
	n, _, err := unix.Recvfrom(s, answer, 0)
	if err != nil {
		return err
	}
	if n >= unix.NLMSG_HDRLEN+4 && binary.NativeEndian.Uint16(answer[4:]) == unix.NLMSG_ERROR {
		return syscall.Errno(-int32(binary.NativeEndian.Uint32(answer[unix.NLMSG_HDRLEN:])))
	}
	return nil
}
