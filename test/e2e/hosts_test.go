package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/test/tier"
)

// hostScript runs a script on the host, in the lab's directory, and returns all its output. It must end with the exit code want.
func (h *host) hostScript(want int, script string) string {
	h.t.Helper()
	cmd := h.command("sh", "-ec", script)
	cmd.Dir = h.dir
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != want {
		h.t.Fatalf("%s: got %v, want exit code %d\n%s", script, err, want, out)
	}
	return string(out)
}

// The user who starts Lattice with sudo, from a private home, can use it without.
func TestSudoLogsInItsCaller(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "a").host("a")
	const (
		id     = "1879048176" // no real user has it
		inTest = "HOME=$PWD/a-home SUDO_USER=ann SUDO_UID=" + id + " SUDO_GID=" + id + " SUDO_HOME=$PWD/ann $PWD/ann/lattice "
		sudo   = "LATTICE_CLI_HOME= " + inTest
		ann    = "LATTICE_CLI_HOME= HOME=$PWD/ann setpriv --reuid " + id + " --regid " + id + " --clear-groups ann/lattice "
	)
	h.run("install", "-D", "-m", "700", h.binary, filepath.Join(h.dir, "ann", "lattice"))
	h.hostScript(0, "chmod 755 .; chmod 700 ann; chown -R "+id+":"+id+" ann")
	expectText(t, h.hostScript(0, sudo+"doctor --host"), "user namespaces: work")

	// Tests inherit sudo's variables, and must leave the user's targets alone.
	h.hostScript(0, inTest+"up --detach; test ! -e ann/.lattice")

	expectText(t, h.hostScript(0, sudo+"up --detach"), "already running", "Logged in ann")
	h.hostScript(0, ann+"list")

	expectText(t, h.hostScript(0, "cp -p ann/lattice new; mv new ann/lattice; "+sudo+"up --detach"), "still runs the build")
	expectText(t, h.hostScript(1, ann+"down"), "with sudo")
	h.hostScript(0, sudo+"down --delete-data")
	expectText(t, h.hostScript(0, sudo+"up --detach"), "is ready", "Logged in ann")
	h.hostScript(0, ann+"list; "+sudo+"list")
	if names := h.hostScript(0, ann+"target list --quiet"); names != "default\n" {
		t.Errorf("ann has the targets %q, want only the new cluster", names)
	}
}

// sudo passes its caller's umask on.
func TestUpWithAStrictUmask(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "a").host("a")
	expectText(t, h.hostScript(0, "umask 077; '"+h.binary+"' up --detach --sample"), "Hello from hello!")
}

func TestUpWithTheSample(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "a").host("a")
	if code, _, stderr := h.lattice("up", "--sample"); code == 0 || !strings.Contains(stderr, "needs --detach") {
		t.Errorf("without --detach: exit code %d: %s", code, stderr)
	}

	out := h.hostScript(0, "'"+h.binary+"' up --detach --sample")
	expectText(t, out, "Hello from hello!")
	if strings.Contains(out, "Next: ") {
		t.Errorf("it advises creating the app that it has created:\n%s", out)
	}
}

// The check before the build, 'up' and 'doctor' agree on what is wrong with a machine, and on what to do.
func TestUnfitMachines(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "a").host("a")
	h.run("install", h.binary, "../../tool/can-run", h.dir)
	if out := h.hostScript(0, "chmod 755 .; ./can-run --reason"); out != "" {
		t.Errorf("on this machine, can-run says %q", out)
	}

	lattice := " ./" + filepath.Base(h.binary)
	after := func(unshare, script string) string {
		return "unshare " + unshare + " sh -ec '" + script + `; exec "$@"' sh`
	}
	const readOnly = "for d in $(findmnt -lno TARGET -t cgroup,cgroup2); do mount -o remount,bind,ro $d; done"
	for _, c := range []struct{ machine, problem, fix string }{
		{"setpriv --reuid 65534", "root", "sudo"},
		{"setpriv --bounding-set -sys_admin,-net_admin", "root lacks the privileges", "--privileged"},
		{"setpriv --bounding-set -net_admin", "root lacks the privileges", "--privileged"},
		{"unshare --map-root-user --mount --net", "too few user IDs", "--privileged"},
		{after("--map-root-user", "echo 0 >/proc/sys/user/max_user_namespaces"), "can't be created", "max_user_namespaces"},
		{after("--mount", readOnly), "can't be created", "--privileged"},
	} {
		reason := h.hostScript(1, c.machine+" ./can-run --reason")
		if !strings.Contains(reason, c.problem) || strings.Count(reason, "\n") != 1 {
			t.Errorf("%s: got the reason %q, want one line with %q", c.machine, reason, c.problem)
		}

		for _, command := range []string{" ./can-run", lattice + " up --detach", lattice + " doctor --host"} {
			out := h.hostScript(1, c.machine+command)
			expectText(t, out, c.problem, c.fix)
			if strings.Contains(out, "modprobe") {
				t.Errorf("%s blames a module:\n%s", c.machine+command, out)
			}
		}
		if left, _ := os.ReadDir(h.data()); len(left) > 0 {
			t.Fatalf("%s: the data directory has %v", c.machine, left)
		}
	}

	// Apps without a limit can do without the memory cgroup.
	noMemory := after("--mount",
		"echo cpu pids >controllers; umount /sys/fs/cgroup/memory || mount --bind controllers /sys/fs/cgroup/cgroup.controllers")
	expectText(t, h.hostScript(1, noMemory+" ./can-run --reason"), "the memory cgroup is off")
	expectText(t, h.hostScript(0, noMemory+" ./can-run"), "cgroup_enable=memory")
	expectText(t, h.hostScript(1, noMemory+lattice+" doctor --host"), "cgroup_enable=memory")
	expectText(t, h.hostScript(0, noMemory+lattice+" up --detach"), "cgroup_enable=memory", "is ready")
}
