package lab

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// isolated is set in the environment of a process that Isolate has started.
const isolated = "LATTICE_LAB_ISOLATED"

// Isolate starts this program again in a new network namespace, so that the program can be a host: see AddSelf. Isolate
// only returns in that second run, or with an error.
func Isolate() error {
	if os.Getenv(isolated) != "" {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec("/usr/bin/env", append([]string{"env", isolated + "=1", "unshare", "--net", self}, os.Args[1:]...), os.Environ())
}

// AddSelf connects this process to the switch, as the next host. The process must have called Isolate.
func (l *Lab) AddSelf() error {
	if os.Getenv(isolated) == "" {
		return errors.New("this process has the machine's network")
	}

	h, err := l.Add("self", "")
	if err != nil {
		return err
	}
	if err := IP(h.Namespace, fmt.Sprint("link set eth0 netns ", os.Getpid())); err != nil {
		return err
	}
	return Run("sh", "-ec", `ip address add "$0"/24 dev eth0; ip link set lo up; ip link set eth0 up`, h.Addr)
}
