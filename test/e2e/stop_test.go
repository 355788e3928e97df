package e2e

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/tier"
)

// TestStops: apps end by their stop signal and in their own time, although they don't handle it or
// a script started them. Who doesn't is killed, and everybody learns why.
func TestStops(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up()
	h.bring("box:1", boxImage(t))
	const script = `sh -c 'trap "sleep 1; echo saved >>/data/log; exit 0" TERM; touch /tmp/trapped; while :; do sleep 0.1; done'; echo never`
	h.ltc("create", "db", "cluster/box:1", "--no-monitor", "--volume", "data:/data", "--", "sh", "-c", script)
	h.awaitFile("db", "/tmp/trapped", "")
	h.ltc("update", "db", "-e", "X=1")
	h.awaitFile("db", "/tmp/trapped", "")
	h.ltc("restart", "db")
	h.awaitFile("db", "/data/log", "saved\nsaved\n")

	h.ltc("create", "deaf", "cluster/box:1", "--no-monitor", "--", "sleep", "1000")
	h.ltc("restart", "deaf")
	h.ltc("run", "cluster/box:1", "--name", "job", "--detach", "--", "sleep", "1000")
	h.taskIs("job", app.Running)
	h.ltc("cancel-task", "job")

	h.ltc("create", "old", "cluster/box:1", "--no-monitor", "--init=false", "--stop-grace", "1s", "--", "sleep", "1000")
	h.ltc("restart", "old")
	eventually(t, long, "an event says that it was killed", func() string {
		return lacks(h.ltc("events", "-n", "-1", "--kind", "instance.killed,task.killed"), "old/0", "still running 1s after SIGTERM")
	})
	if out := h.ltc("events", "-n", "-1", "--kind", "instance.killed,task.killed"); strings.Count(out, "\n") != 1 {
		t.Errorf("others were killed, too:\n%s", out)
	}
	if out := h.ltc("explain", "old"); lacks(out, "had to be killed", " update old --stop-grace 30s") != "" {
		t.Errorf("explain says\n%s", out)
	}
}

// awaitFile waits until a file in an app's container exists and has the content want.
func (h *host) awaitFile(name, path, want string) {
	h.t.Helper()
	eventually(h.t, long, fmt.Sprintf("%s in %s has %q", path, name, want), func() string {
		code, out, errs := h.lattice("exec", name, "--", "cat", path)
		return either(code == 0 && out == want, fmt.Sprintf("exit code %d: %q %s", code, out, errs))
	})
}

// lacks returns what text doesn't contain of the parts, and the text.
func lacks(text string, parts ...string) string {
	for _, p := range parts {
		if !strings.Contains(text, p) {
			return "no " + p + " in\n" + text
		}
	}
	return ""
}
