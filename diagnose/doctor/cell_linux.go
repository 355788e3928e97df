package doctor

import (
	"errors"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/network"
)

// leaveContainer is the fix for restrictions that can't be lifted from the inside.
const leaveContainer = "use a real or virtual machine, or a privileged container that root has started " +
	"(docker run --privileged --cgroupns=host)"

// Cell tries what a cell needs from this machine, and leaves nothing behind. It needs no disk space. Without root's privileges, that is the
// only finding, because the other trials would fail for the same reason. tool/can-run is a shorter version, for use before the build.
func Cell() []app.Finding {
	user := checkUser()
	if user.State != app.FindingOK {
		return []app.Finding{user}
	}

	fs := []app.Finding{user, checkUserNamespaces(), checkSeccomp(), networkFinding(network.Try())}
	return append(fs, checkCgroups()...)
}

// PreventsContainers reports whether a finding of Cell means that no container can run. Other broken findings only affect some containers.
func PreventsContainers(f app.Finding) bool {
	return f.State == app.FindingBroken && f.Check != memoryLimitsCheck
}

func checkUser() app.Finding {
	const skipped = "so a cell can't run, and some checks were skipped"
	if os.Geteuid() != 0 {
		return broken("user", "run the same command with sudo", "not root, "+skipped)
	}

	err := inMountNamespace(func() error {
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var caps [2]unix.CapUserData
		if err := unix.Capget(&header, &caps[0]); err != nil {
			return err
		}
		if caps[0].Effective&(1<<unix.CAP_NET_ADMIN) == 0 {
			return errors.New("CAP_NET_ADMIN is missing")
		}
		return nil
	})
	if err != nil {
		return broken("user", leaveContainer, "root lacks the privileges to create mounts and networks (%v), "+skipped, err)
	}
	return ok("user", "running as root")
}

func checkUserNamespaces() app.Finding {
	const check = "user namespaces"
	if err := tryUserNamespace(nil); err != nil {
		return broken(check, "allow them with 'sudo sysctl user.max_user_namespaces=15000'; they never work in a chroot",
			"can't be created: %v", err)
	}
	if err := tryUserNamespace([]syscall.SysProcIDMap{{HostID: cells.FirstContainerID, Size: cells.IDRangeSize}}); err != nil {
		return broken(check, leaveContainer, "there are too few user IDs here, as in a rootless container: apps need those from %d on (%v)",
			cells.FirstContainerID, err)
	}
	return ok(check, "work")
}

// tryUserNamespace creates a process in a new user namespace with the given IDs. That process may be unable to reach or execute this
// program, for example in a private home. So it gets an impossible path, whose error shows that all earlier steps have worked.
func tryUserNamespace(ids []syscall.SysProcIDMap) error {
	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids}
	_, err := syscall.ForkExec("/dev/null/none", []string{"none"}, &syscall.ProcAttr{Sys: attr})
	if errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}

// networkFinding explains the result of network.Try.
func networkFinding(err error) app.Finding {
	const check = "nftables"
	if err == nil {
		return ok(check, "the kernel accepts a cell's rules and interfaces")
	}

	fix := "reboot if the kernel was just upgraded; otherwise boot your distribution's standard kernel, or one with " +
		"CONFIG_VETH, CONFIG_NF_TABLES_IPV4, CONFIG_NFT_CT, CONFIG_NFT_NAT, CONFIG_NFT_MASQ and CONFIG_NFT_FIB_IPV4"
	switch {
	case errors.Is(err, os.ErrPermission):
		fix = leaveContainer
	case errors.Is(err, syscall.ENOSPC):
		fix = "allow more network namespaces with 'sudo sysctl user.max_net_namespaces=15000'"
	}

	first, _, _ := strings.Cut(err.Error(), "\n")
	return broken(check, fix, "containers can't be connected: %s", first)
}
