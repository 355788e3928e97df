package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// ContainerMemory returns the bytes that are charged to a container, without the file cache that the kernel can drop.
// That includes the kernel's own memory, shared memory, and pages that are in swap but still in RAM, too.
func ContainerMemory(guid string) (int64, error) {
	dir, v2, err := Cgroup("memory", guid)
	if err != nil {
		return 0, err
	}
	return chargedMemory(dir, v2)
}

// chargedMemory is ContainerMemory for a cgroup and its descendants.
func chargedMemory(dir string, v2 bool) (int64, error) {
	file, prefix := "/memory.usage_in_bytes", "total_"
	if v2 {
		file, prefix = "/memory.current", ""
	}

	all, err := ReadNumber(dir+file, "")
	active, activeErr := ReadNumber(dir+"/memory.stat", prefix+"active_file ")
	inactive, inactiveErr := ReadNumber(dir+"/memory.stat", prefix+"inactive_file ")
	return all - active - inactive, errors.Join(err, activeErr, inactiveErr)
}

// LimitCellMemory lowers the limit of all containers on a container's cell, until the cell next starts one. They can then take spare
// bytes more than they have.
func LimitCellMemory(guid string, spare int64) error {
	dir, v2, err := Cgroup("memory", guid)
	if err != nil {
		return err
	}

	limit := "memory.limit_in_bytes"
	if v2 {
		limit = "memory.max"
	}

	parent := filepath.Dir(dir)
	used, err := chargedMemory(parent, v2)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(parent, limit), []byte(fmt.Sprint(used+spare)), 0)
}

// Cgroup returns the directory of a container's cgroup. controller only matters with cgroups v1.
func Cgroup(controller, guid string) (dir string, v2 bool, err error) {
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		controller = ""
		v2 = true
	}
	dirs, _ := filepath.Glob(filepath.Join("/sys/fs/cgroup", controller, "lattice", "*", guid))
	if len(dirs) != 1 || guid == "" {
		return "", false, fmt.Errorf("container %q has no cgroup", guid)
	}
	return dirs[0], v2, nil
}

// Processes returns the names of Lattice's processes by their IDs: lattice, its children, and all else in the host's network.
// Containers are children of their shims, in networks of their own.
func Processes(lattice int) map[int]string {
	names := map[int]string{}
	network, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", lattice))
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs { // errors mean that the process has ended
		pid, _ := strconv.Atoi(filepath.Base(dir))
		its, _ := os.Readlink(dir + "/ns/net")
		parent, _ := ReadNumber(dir+"/status", "PPid:")
		if name, err := os.ReadFile(dir + "/comm"); err == nil && pid != os.Getpid() && its != "" && (its == network || int(parent) == lattice) {
			names[pid] = strings.TrimSpace(string(name))
		}
	}
	return names
}

// ReadNumber returns the number after a prefix in the first line of a file that has the prefix.
func ReadNumber(path, prefix string) (n int64, err error) {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			_, err := fmt.Sscan(rest, &n)
			return n, err
		}
	}
	return 0, errors.Join(err, fmt.Errorf("%s has no %q", path, prefix))
}
