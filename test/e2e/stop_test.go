package e2e

import (
	"strings"
	"testing"

	"lattice/app"
)

// TestStops: apps end by their stop signal and in their own time, although they don't handle it or
// a script started them. Who doesn't is killed, and everybody learns why.
func TestStops(t *testing.T) {
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up()
	h.bring("box:1", boxImage(t))
	const script = `sh -c 'trap "sleep 1; echo saved >>/data/log; exit 0" TERM; while :; do sleep 0.1; done'; echo never`
	h.ltc("create", "db", "cluster/box:1", "--no-monitor", "--volume", "data:/data", "--", "sh", "-c", script)
	h.ltc("update", "db", "-e", "X=1")
	h.ltc("restart", "db")

	eventually(t, long, "the app has saved its data twice", func() string {
		_, out, errs := h.lattice("exec", "db", "--", "cat", "/data/log")
		if out != "saved\nsaved\n" {
			return out + errs
		}
		return ""
	})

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

// lacks returns what text doesn't contain of the parts, and the text.
func lacks(text string, parts ...string) string {
	for _, p := range parts {
		if !strings.Contains(text, p) {
			return "no " + p + " in\n" + text
		}
	}
	return ""
}
