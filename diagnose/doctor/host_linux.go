package doctor

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"lattice/app"
)

// Host checks this machine.
func Host(ctx context.Context, cfg HostConfig) []app.Finding {
	fs := []app.Finding{checkLattice(cfg), checkUser(), checkKernel()}
	fs = append(fs, checkCgroups()...)
	fs = append(fs, checkOverlay(cfg.DataDir), checkUserNamespaces(ctx),
		checkSeccomp(), checkAppArmor(), checkNftables(), checkForwarding(cfg))
	fs = append(fs, OwnFirewall("firewall", cfg.Firewall)...)
	for _, l := range cfg.Listen {
		fs = append(fs, checkPort(l, cfg.PID))
	}

	fs = append(fs, checkDisk(cfg.DataDir), checkMemory(), checkOpenFiles(), checkClock(), checkVolumeTools())
	if cfg.Domain != "" {
		fs = append(fs, checkDNS(ctx, cfg.Domain))
	}
	return append(fs, checkLeftovers(cfg))
}

// BrainHost runs only the checks that matter to a running brain: disk, memory, open files and clock.
func BrainHost(dataDir string) []app.Finding {
	return []app.Finding{checkDisk(dataDir), checkMemory(), checkOpenFiles(), checkClock()}
}

// Git checks that git is installed on a brain, for deploys from Git. A missing program is only a warning if wanted is
// true.
func Git(wanted bool) app.Finding {
	const check, missing = "git", "isn't installed on the brain, so 'git push' and deploys from a repository don't work"
	switch _, err := exec.LookPath("git"); {
	case err == nil:
		return ok(check, "is installed on the brain")
	case wanted:
		return warning(check, "apt install git", missing)
	}
	return ok(check, missing+"; the package is git")
}

func checkLattice(cfg HostConfig) app.Finding {
	if cfg.PID == 0 {
		return ok("lattice", "is not running with the data directory %s", cfg.DataDir)
	}
	return ok("lattice", "is running as process %d with the data directory %s", cfg.PID, cfg.DataDir)
}

func checkUser() app.Finding {
	if os.Geteuid() != 0 {
		return broken("user", "run this and lattice as root: sudo lattice …", "not root: a cell can't run, and some checks were skipped")
	}
	return ok("user", "running as root")
}

// checkKernel compares the kernel's version with the oldest version that has all the features that Lattice takes for
// granted.
func checkKernel() app.Finding {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return unknown("kernel", "its version is unknown: %v", err)
	}

	release := unix.ByteSliceToString(u.Release[:])
	var major, minor int
	if n, err := fmt.Sscanf(release, "%d.%d", &major, &minor); n < 2 {
		return unknown("kernel", "its version %q can't be read: %v", release, err)
	}
	if major < 5 || (major == 5 && minor < 4) {
		return warning("kernel", "install version 5.4 or newer", "Linux %s is older than any version lattice is tested with", release)
	}
	return ok("kernel", "Linux %s", release)
}

const cgroupMount = "/sys/fs/cgroup"

// checkCgroups checks that the controllers that limit instances are available.
func checkCgroups() []app.Finding {
	version, have, err := cgroupControllers()
	if err != nil {
		return []app.Finding{broken("cgroups", "mount them; systemd does, otherwise run: mount -t cgroup2 none "+cgroupMount,
			"control groups are unavailable: %v", err)}
	}

	var missing []string
	for _, c := range []string{"cpu", "memory", "pids"} {
		if !have[c] {
			missing = append(missing, c)
		}
	}
	if len(missing) > 0 {
		return []app.Finding{broken("cgroups", "enable them on the kernel command line, such as cgroup_enable=memory",
			"version %d without the controllers %s: instances can't be limited", version, strings.Join(missing, ", "))}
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

// cgroupControllers returns the version of cgroups (1 or 2) and the enabled controllers.
func cgroupControllers() (version int, have map[string]bool, err error) {
	have = map[string]bool{}
	var st unix.Statfs_t
	if err := unix.Statfs(cgroupMount, &st); err != nil {
		return 0, nil, err
	}

	if st.Type == unix.CGROUP2_SUPER_MAGIC {
		data, err := os.ReadFile(filepath.Join(cgroupMount, "cgroup.controllers"))
		for _, name := range strings.Fields(string(data)) {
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

func checkSeccomp() app.Finding {
	actions, err := os.ReadFile("/proc/sys/kernel/seccomp/actions_avail")
	if err != nil {
		return broken("seccomp", "use a kernel with CONFIG_SECCOMP_FILTER", "the kernel can't filter system calls: %v", err)
	}
	if !strings.Contains(string(actions), "errno") {
		return broken("seccomp", "use a kernel with CONFIG_SECCOMP_FILTER", "the kernel supports only: %s", strings.TrimSpace(string(actions)))
	}
	return ok("seccomp", "system calls can be filtered")
}

func checkAppArmor() app.Finding {
	if on, _ := os.ReadFile("/sys/module/apparmor/parameters/enabled"); !strings.HasPrefix(string(on), "Y") {
		return ok("apparmor", "is not enabled on this host, so containers get no profile")
	}
	_, inPath := exec.LookPath("apparmor_parser")
	if _, inSbin := exec.LookPath("/sbin/apparmor_parser"); inPath != nil && inSbin != nil {
		return warning("apparmor", "install the package apparmor (apparmor-parser on SUSE), then restart the apps",
			"is enabled, but apparmor_parser is missing, so containers run without a profile")
	}
	return ok("apparmor", "is enabled, and apparmor_parser is installed")
}

// readNumber reads a file that contains a single number.
func readNumber(path string) (int64, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
}
