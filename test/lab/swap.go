package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	swapPath  = "/var/tmp/lattice-bench.swap" // fixed, so that the next run finds the leftovers of a killed run
	swapBytes = 6 << 30
)

// A SwapFile is the open and locked file at swapPath.
type SwapFile struct{ *os.File }

// ClaimSwapFile returns an empty swap file that isn't turned on.
func ClaimSwapFile() (SwapFile, error) {
	f, err := os.OpenFile(swapPath, os.O_RDONLY|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return SwapFile{}, err
	}
	if info, err := f.Stat(); err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		return SwapFile{}, errors.Join(err, fmt.Errorf("%s doesn't belong to root: remove it, and run this as root", swapPath), f.Close())
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return SwapFile{}, errors.Join(fmt.Errorf("another benchmark uses %s: %w", swapPath, err), f.Close())
	}

	s := SwapFile{f}
	return s, errors.Join(s.turnOff(), os.Truncate(swapPath, 0))
}

// TurnOn makes the kernel prefer the file to any other swap.
func (s SwapFile) TurnOn() error {
	return Run("sh", "-ec", `fallocate -l "$1" "$0"; mkswap "$0"; swapon -p 32767 "$0"`, s.Name(), fmt.Sprint(swapBytes))
}

func (s SwapFile) turnOff() error {
	if swaps, err := os.ReadFile("/proc/swaps"); err != nil || !strings.Contains(string(swaps), s.Name()) {
		return err
	}
	cmd := exec.Command("swapoff", s.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C would cancel it
	_, err := Output(cmd)
	return err
}

// Remove turns the file off, and deletes it.
func (s SwapFile) Remove() error {
	defer s.Close()
	if err := s.turnOff(); err != nil {
		return err
	}
	return os.Remove(s.Name())
}
