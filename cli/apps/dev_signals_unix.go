//go:build unix

package apps

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// reachesChildren reports whether a signal has probably come from a key, which signals all processes in the terminal's foreground.
func reachesChildren(s os.Signal) bool {
	if s != os.Interrupt && s != syscall.SIGQUIT {
		return false
	}

	terminal, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(terminal)

	foreground, err := unix.IoctlGetInt(terminal, unix.TIOCGPGRP)
	return err == nil && foreground == syscall.Getpgrp()
}
