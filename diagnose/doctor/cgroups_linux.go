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

const (
	cgroupMount       = "/sys/fs/cgroup"
	memoryLimitsCheck = "memory limits"
)

// checkCgroups checks that the controllers that limit instances are available, and creates a cgroup.
func checkCgroups() []app.Finding {
	version, have, err := cgroupControllers()
	if err != nil {
		return []app.Finding{broken("cgroups", "mount them; systemd does, otherwise run: mount -t cgroup2 none "+cgroupMount,
			"control groups are unavailable: %v", err)}
	}

	for _, c := range []string{"cpu", "pids"} {
		if !have[c] {
			return []app.Finding{broken("cgroups", "remove any cgroup_disable from the kernel command line, or boot your distribution's kernel",
				"version %d without the controller %s, which every container needs", version, c)}
		}
	}
	if err := tryCgroup(version); err != nil {
		return []app.Finding{broken("cgroups", leaveContainer, "can't be created: %v", err)}
	}

	if f, isBroken := checkMemoryLimits(have); isBroken {
		return []app.Finding{f}
	}

	fs := []app.Finding{ok("cgroups", "version %d with cpu, memory and pids", version)}
	if version == 1 {
		if _, err := os.Stat(filepath.Join(cgroupMount, "memory", "memory.memsw.limit_in_bytes")); err != nil {
			fs = append(fs, warning("swap limit", "add swapaccount=1 to the kernel command line, or turn swap off",
				"the kernel does not account for swap: instances can exceed their memory limit by using it"))
		}
	}
	return fs
}

// checkMemoryLimits returns a finding if the memory of containers can't be limited. have is a result of cgroupControllers.
func checkMemoryLimits(have map[string]bool) (f app.Finding, isBroken bool) {
	const withoutLimits = "builds and apps with a memory limit won't start, and any other app can use up the machine's memory, because "
	switch {
	case !have["memory"]:
		const fix = "add cgroup_enable=memory to the kernel command line (/boot/firmware/cmdline.txt on a Raspberry Pi), " +
			"remove any cgroup_disable=memory, and reboot"
		return broken(memoryLimitsCheck, fix, withoutLimits+"the memory cgroup is off"), true
	case hasInternalProcesses(cgroupMount):
		return broken(memoryLimitsCheck, "start the container with --cgroupns=host, or with systemd as its init",
			withoutLimits+"this container's top cgroup has processes"), true
	}
	return app.Finding{}, false
}

// MemoryLimitsProblem says why this machine can't limit the memory of containers, and what to do. It returns "" if it can.
func MemoryLimitsProblem() string {
	_, have, _ := cgroupControllers() // after an error, there are none
	if f, isBroken := checkMemoryLimits(have); isBroken {
		return f.Message + ": " + f.Fix
	}
	return ""
}

// tryCgroup creates and removes a cgroup beside the one for containers.
func tryCgroup(version int) error {
	parent := cgroupMount
	if version == 1 {
		parent = filepath.Join(cgroupMount, "pids")
	}

	dir, err := os.MkdirTemp(parent, "lattice-check-")
	if err != nil {
		return err
	}
	return os.Remove(dir)
}

// hasInternalProcesses reports whether dir is a cgroup of version 2 whose own processes keep it from limiting the memory of its children.
// Only the machine's root cgroup, which has no type, is exempt from that rule.
func hasInternalProcesses(dir string) bool {
	if _, err := os.Stat(filepath.Join(dir, "cgroup.type")); err != nil {
		return false
	}
	pids, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs")) // after an error, none are known
	return len(pids) > 0
}

// cgroupControllers returns the version of cgroups (1 or 2) and the enabled controllers.
func cgroupControllers() (version int, have map[string]bool, err error) {
	have = map[string]bool{}
	var st unix.Statfs_t
	if err := unix.Statfs(cgroupMount, &st); err != nil {
		return 0, nil, err
	}

	if st.Type == unix.CGROUP2_SUPER_MAGIC {
		data, err := os.ReadFile(filepath.Join(cgroupMount, "cgroup.controllers"))
		for name := range strings.FieldsSeq(string(data)) {
			have[name] = true
		}
		return 2, have, err
	}

	mounts, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return 0, nil, err
	}
	defer mounts.Close()

	for lines := bufio.NewScanner(mounts); lines.Scan(); {
		_, about, _ := strings.Cut(lines.Text(), " - ")
		if f := strings.Fields(about); len(f) == 3 && f[0] == "cgroup" {
			for name := range strings.SplitSeq(f[2], ",") {
				have[name] = true
			}
		}
	}

	if len(have) == 0 {
		return 0, nil, fmt.Errorf("nothing is mounted at %s", cgroupMount)
	}
	return 1, have, nil
}
