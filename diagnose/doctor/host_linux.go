package doctor

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/apparmor"
)

// Host checks this machine.
func Host(ctx context.Context, cfg HostConfig) []app.Finding {
	fs := append([]app.Finding{checkLattice(cfg), checkKernel()}, Cell()...)
	fs = append(fs, checkOverlay(cfg.DataDir), checkAppArmor(), checkForwarding(cfg))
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
	return note(check, "apt install git", missing)
}

func checkLattice(cfg HostConfig) app.Finding {
	if cfg.PID == 0 {
		return ok("lattice", "is not running with the data directory %s", cfg.DataDir)
	}
	return ok("lattice", "is running as process %d with the data directory %s", cfg.PID, cfg.DataDir)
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
	if !apparmor.Enabled() {
		return note("apparmor", "", "is not enabled on this host, so containers get no profile")
	}
	if apparmor.Parser() == "" {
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
