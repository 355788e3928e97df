package doctor

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"lattice/app"
)

// DiskSpace returns the free space, the size and the free inodes of the disk that dir is on, or
// will be on; files is -1 if the file system has no limit.
func DiskSpace(dir string) (freeMB, totalMB int, files int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(existingParent(dir), &st); err != nil {
		return -1, -1, -1, err
	}

	files = int64(st.Ffree)
	if st.Files == 0 {
		files = -1 // no fixed number of inodes, as on btrfs
	}
	block := uint64(st.Bsize)
	return int(st.Bavail * block >> 20), int(st.Blocks * block >> 20), files, nil
}

func checkDisk(dir string) app.Finding {
	free, total, files, err := DiskSpace(dir)
	if err != nil {
		return unknown("disk", "%s: %v", dir, err)
	}
	return Disk("disk", "the disk of "+dir, free, total, files)
}

func checkMemory() app.Finding {
	free, total, err := MemoryMB()
	if err != nil {
		return unknown("memory", "can't be read: %v", err)
	}
	return memory("memory", free, total)
}

// MemoryMB returns how much memory this machine has available, and in total.
func MemoryMB() (free, total int, err error) {
	f, err := os.Open("/proc/meminfo")
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()

	for lines := bufio.NewScanner(f); lines.Scan(); {
		var kb int
		if n, _ := fmt.Sscanf(lines.Text(), "MemTotal: %d kB", &kb); n == 1 {
			total = kb >> 10
		}
		if n, _ := fmt.Sscanf(lines.Text(), "MemAvailable: %d kB", &kb); n == 1 {
			return kb >> 10, total, nil
		}
	}
	return 0, 0, fmt.Errorf("/proc/meminfo has no MemAvailable")
}

// SwapMB returns how much swap this machine has, used or not.
func SwapMB() int {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it only fails for a bad pointer
	return int(uint64(info.Totalswap) * uint64(info.Unit) >> 20)
}

// openFilesWarning is enough for a router with many thousands of connections.
const openFilesWarning = 65_536

func checkOpenFiles() app.Finding {
	const fix = "set LimitNOFILE=1048576 in the unit, or ulimit -Hn 1048576"
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return unknown("open files", "the limit can't be read: %v", err)
	}
	if l.Max < openFilesWarning {
		return warning("open files", fix, "the limit is %d per process, which is low for a router with many connections", l.Max)
	}
	return ok("open files", "the limit is %d per process", l.Max)
}

// checkClock asks the kernel whether its clock is being synchronized.
func checkClock() app.Finding {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	switch {
	case err != nil:
		return unknown("clock", "the kernel does not report whether NTP synchronizes it: %v", err)
	case state == unix.TIME_ERROR || t.Status&unix.STA_UNSYNC != 0:
		return warning("clock", "synchronize it with NTP: apt install chrony, or timedatectl set-ntp true; "+
			"'ltc doctor' with a target compares it with the brain's clock",
			"is not synchronized, as far as the kernel knows (the host of a virtual machine may do it)")
	}
	return ok("clock", "is synchronized with NTP")
}

// checkLeftovers looks for containers and mounts that are left without a running
// lattice.
func checkLeftovers(cfg HostConfig) app.Finding {
	mounts, err := countMounts(cfg.DataDir, cfg.StateDir)
	if err != nil {
		return unknown("leftovers", "mounts can't be listed: %v", err)
	}

	containers := countContainers(cfg.StateDir)
	if cfg.PID != 0 {
		return ok("leftovers", "%d containers are supervised, %d mounts are in use", containers, mounts)
	}
	if mounts+containers > 0 {
		return warning("leftovers", "'lattice up' or 'lattice cell' takes them over, 'lattice down' stops and removes them",
			"%d containers are running and %d mounts are left, but lattice is not running", containers, mounts)
	}
	return ok("leftovers", "none")
}

// countMounts counts the mounts below some directories.
func countMounts(dirs ...string) (n int, err error) {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return 0, err
	}
	defer f.Close()

	lines := bufio.NewScanner(f)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		for _, dir := range dirs {
			if len(fields) > 4 && dir != "" && strings.HasPrefix(fields[4], dir+"/") {
				n++
				break
			}
		}
	}
	return n, lines.Err()
}

// countContainers counts the containers that runc keeps in a state directory.
func countContainers(stateDir string) int {
	if stateDir == "" {
		return 0
	}
	all, _ := os.ReadDir(filepath.Join(stateDir, "runc", "lattice")) // missing until the first one starts
	return len(all)
}
