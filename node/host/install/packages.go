package install

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// MissingPackages returns the packages that this machine lacks for snapshots, copies and backups of volumes, and for deploys from Git.
func (p Plan) MissingPackages() (missing []string) {
	if _, err := exec.LookPath("btrfs"); err != nil && p.Role != RoleBrain {
		missing = append(missing, "btrfs-progs")
	}
	if _, err := exec.LookPath("restic"); err != nil {
		missing = append(missing, "restic")
	}
	if _, err := exec.LookPath("git"); err != nil && p.Role != RoleCell {
		missing = append(missing, "git")
	}
	return missing
}

// InstallPackages installs the MissingPackages with the system's package manager. Lattice works without these packages,
// so the error is only a warning with advice.
func (p Plan) InstallPackages(ctx context.Context, say func(format string, args ...any)) error {
	missing := p.MissingPackages()
	if len(missing) == 0 {
		return nil
	}

	say("installing %s, for %s", strings.Join(missing, " and "), purposes(missing))
	reason := "there is no apt-get, dnf or zypper"
	apt := "apt-get -qq -o Acquire::Retries=0 -o Acquire::http::Timeout=15 -o DPkg::Lock::Timeout=60 "
	for _, m := range []struct{ refresh, install string }{
		{apt + "update", apt + "install -y --no-install-recommends --no-remove"},
		{"", "dnf install -y -q"},
		{"", "zypper --non-interactive --quiet install --no-recommends"},
	} {
		if _, err := exec.LookPath(strings.Fields(m.install)[0]); err != nil {
			continue
		}
		if m.refresh != "" {
			runPackageManager(ctx, m.refresh) // if it fails, the old lists may still do
		}

		for _, name := range missing { // separately, because some systems don't offer every package
			if failure := runPackageManager(ctx, m.install+" "+name); failure != "" {
				reason = failure
			}
		}
		break
	}

	if missing = p.MissingPackages(); len(missing) == 0 {
		return nil
	}

	return fmt.Errorf("can't install %s (%s). Everything else works; install the packages yourself if you want %s",
		strings.Join(missing, " and "), reason, purposes(missing))
}

// purposes says what packages are for.
func purposes(packages []string) string {
	var all []string
	switch {
	case slices.Contains(packages, "btrfs-progs"):
		all = append(all, "snapshots, copies and backups of volumes")
	case slices.Contains(packages, "restic"):
		all = append(all, "backups of volumes")
	}

	if slices.Contains(packages, "git") {
		all = append(all, "deploys from Git")
	}
	return strings.Join(all, ", and ")
}

// runPackageManager runs a command without quoting, and returns the last line of output on failure. Once started, the
// command isn't killed, because that would leave packages half installed.
func runPackageManager(ctx context.Context, command string) (failure string) {
	if ctx.Err() != nil {
		return context.Cause(ctx).Error()
	}

	args := strings.Fields(command)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")

	out, err := cmd.CombinedOutput()
	if err == nil {
		return ""
	}

	text := strings.TrimSpace(err.Error() + "\n" + string(out))
	return text[strings.LastIndexByte(text, '\n')+1:]
}
