package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/test/lab"
)

const (
	swapPath  = "/var/tmp/lattice-bench.swap" // fixed, so that the next run finds the leftovers of a killed run
	swapBytes = 6 << 30
)

// A swapFile is the open and locked file at swapPath.
type swapFile struct{ *os.File }

// claimSwapFile returns an empty swap file that isn't turned on.
func claimSwapFile() (swapFile, error) {
	f, err := os.OpenFile(swapPath, os.O_RDONLY|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return swapFile{}, err
	}
	if info, err := f.Stat(); err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		return swapFile{}, errors.Join(err, fmt.Errorf("%s doesn't belong to root: remove it, and run this as root", swapPath), f.Close())
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return swapFile{}, errors.Join(fmt.Errorf("another run of this benchmark uses %s: %w", swapPath, err), f.Close())
	}

	s := swapFile{f}
	return s, errors.Join(s.turnOff(), os.Truncate(swapPath, 0))
}

// turnOn makes the kernel prefer the file to any other swap.
func (s swapFile) turnOn() error {
	return lab.Run("sh", "-ec", `fallocate -l "$1" "$0"; mkswap "$0"; swapon -p 32767 "$0"`, s.Name(), fmt.Sprint(swapBytes))
}

func (s swapFile) turnOff() error {
	if swaps, err := os.ReadFile("/proc/swaps"); err != nil || !strings.Contains(string(swaps), s.Name()) {
		return err
	}
	cmd := exec.Command("swapoff", s.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C would cancel it
	_, err := lab.Output(cmd)
	return err
}

func (s swapFile) remove() error {
	defer s.Close()
	if err := s.turnOff(); err != nil {
		return err
	}
	return os.Remove(s.Name())
}
