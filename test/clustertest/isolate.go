package clustertest

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// isolatedEnv is set in a process that has its own network, and in its children.
const isolatedEnv = "LATTICE_TEST_OWN_NETWORK"

// IsolateNetwork starts the test binary again in a network namespace that only has loopback. Containers in real time can then
// listen on 8080 or 5432, whatever runs on this machine. Call it first in TestMain. Without the privilege, it does nothing, and
// tests that listen on a fixed port fail.
func IsolateNetwork() {
	runtime.LockOSThread() // only this thread enters the namespace, and it's the one that survives Exec
	defer runtime.UnlockOSThread()
	if isIsolated() || !mayAdministerNetworks() || unix.Unshare(unix.CLONE_NEWNET) != nil {
		return
	}

	self, err := os.Executable() // /proc/self/exe would rename the process
	if err = errors.Join(err, enableLoopback()); err == nil {
		err = unix.Exec(self, os.Args, append(os.Environ(), isolatedEnv+"=1"))
	}
	panic(fmt.Errorf("run the tests in their own network: %w", err))
}

func isIsolated() bool { return os.Getenv(isolatedEnv) != "" }

func mayAdministerNetworks() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_NET_ADMIN) != 0
}

func enableLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, request)
}
