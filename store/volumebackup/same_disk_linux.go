package volumebackup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// OnSameDisk reports whether two paths, which need not exist yet, are lost together when a disk fails. Partitions, logical volumes and
// subvolumes count as the disks below them.
func OnSameDisk(a, b string) bool {
	theirs := disksOf(b)
	return slices.ContainsFunc(disksOf(a), func(disk string) bool { return slices.Contains(theirs, disk) })
}

// disksOf returns names for the file system of a path and for the disks that have it.
func disksOf(path string) []string {
	var st unix.Statx_t
	for unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, &st) != nil {
		if path == filepath.Dir(path) {
			return nil
		}
		path = filepath.Dir(path)
	}

	// The files of btrfs have a device number for each subvolume, so only its mount names the disk.
	device := fmt.Sprintf("%d:%d", st.Dev_major, st.Dev_minor)
	var source unix.Stat_t
	if unix.Stat(mountSource(st.Mnt_id), &source) == nil && source.Mode&unix.S_IFMT == unix.S_IFBLK {
		device = fmt.Sprintf("%d:%d", unix.Major(uint64(source.Rdev)), unix.Minor(uint64(source.Rdev)))
	}
	return append(disksBelow("/sys/dev/block/"+device), device)
}

// mountSource returns the device that is mounted with an ID, or "".
func mountSource(id uint64) string {
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(mounts)) {
		_, rest, _ := strings.Cut(line, " - ")
		if fields := strings.Fields(rest); strings.HasPrefix(line, fmt.Sprint(id, " ")) && len(fields) > 1 {
			return fields[1]
		}
	}
	return ""
}

// disksBelow takes the directory of a block device in sysfs, and returns those of the whole disks that it's made of.
func disksBelow(dir string) (disks []string) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		dir = filepath.Dir(dir)
	}

	parts, _ := os.ReadDir(filepath.Join(dir, "slaves"))
	for _, part := range parts {
		disks = append(disks, disksBelow(filepath.Join(dir, "slaves", part.Name()))...)
	}
	if len(disks) == 0 {
		return []string{dir}
	}
	return disks
}
