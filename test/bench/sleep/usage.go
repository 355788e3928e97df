package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// memory returns the MiB that each program's containers and each kind of Lattice's processes keep in RAM.
func (m *machine) memory(ctx context.Context, apps []target) (map[string]float64, error) {
	sums := map[string]float64{}
	for _, t := range apps {
		in, err := m.instance(ctx, t)
		if err != nil {
			return nil, err
		}
		bytes, err := containerMemory(in.GUID)
		if err != nil {
			return nil, fmt.Errorf("memory of %s: %w", t.name, err)
		}
		sums[t.program] += float64(bytes) / (1 << 20)
	}

	for pid, name := range m.processes() {
		kib, err := number(fmt.Sprintf("/proc/%d/smaps_rollup", pid), "Pss:")
		if err != nil && unix.Kill(pid, 0) == nil {
			return nil, err
		}
		sums[name] += float64(kib) / (1 << 10)
	}
	return sums, nil
}

// containerMemory returns the bytes that are charged to a container, without the file cache that the kernel can drop.
// That includes the kernel's own memory, shared memory, and pages that are in swap but still in RAM, too.
func containerMemory(guid string) (int64, error) {
	dir, v2, err := cgroup("memory", guid)
	if err != nil {
		return 0, err
	}

	file := "/memory.usage_in_bytes"
	if v2 {
		file = "/memory.current"
	}

	all, err := number(dir+file, "")
	active, activeErr := number(dir+"/memory.stat", "active_file ")
	inactive, inactiveErr := number(dir+"/memory.stat", "inactive_file ")
	return all - active - inactive, errors.Join(err, activeErr, inactiveErr)
}

// cgroup returns the directory of a container's cgroup. controller only matters with cgroups v1.
func cgroup(controller, guid string) (dir string, v2 bool, err error) {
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

// processes returns the names of Lattice's processes by their IDs: lattice, its children, and all else in the host's network.
// Containers are children of their shims, in networks of their own.
func (m *machine) processes() map[int]string {
	names := map[int]string{}
	network, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", m.pid))
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs { // errors mean that the process has ended
		pid, _ := strconv.Atoi(filepath.Base(dir))
		its, _ := os.Readlink(dir + "/ns/net")
		parent, _ := number(dir+"/status", "PPid:")
		if name, err := os.ReadFile(dir + "/comm"); err == nil && pid != os.Getpid() && its != "" && (its == network || int(parent) == m.pid) {
			names[pid] = strings.TrimSpace(string(name))
		}
	}
	return names
}

// watchCPU returns a function that tells how many milliseconds each kind of Lattice's processes has used since.
func (m *machine) watchCPU() (func() (map[string]float64, error), error) {
	before := map[int]time.Duration{}
	for pid := range m.processes() {
		if used, err := cpuTime(pid); err == nil {
			before[pid] = used
		} else if pid == m.pid {
			return nil, err
		}
	}

	return func() (map[string]float64, error) {
		sums := map[string]float64{}
		for pid, name := range m.processes() {
			if used, err := cpuTime(pid); err == nil { // otherwise the process has ended, and counts for the parent
				sums[name] += milliseconds(used - before[pid])
			}
		}
		_, err := cpuTime(m.pid)
		return sums, err
	}, nil
}

// cpuTime is like lab.CPUTime, but exact for the process itself: an idle shim doesn't use 10 ms in minutes.
func cpuTime(pid int) (time.Duration, error) {
	var own unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &own); err != nil { // the ID that clock_getcpuclockid(3) returns
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
	}

	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}

	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	var user, system time.Duration // of its children, in ticks
	_, err = fmt.Sscan(fields[13]+" "+fields[14], &user, &system)
	return time.Duration(own.Nano()) + (user+system)*10*time.Millisecond, err
}

// number returns the number after a prefix in the first line of a file that has the prefix.
func number(path, prefix string) (n int64, err error) {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			_, err := fmt.Sscan(rest, &n)
			return n, err
		}
	}
	return 0, errors.Join(err, fmt.Errorf("%s has no %q", path, prefix))
}
