package e2e

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/explain"
	"lattice/test/tier"
)

// TestHealthchecks runs images with a HEALTHCHECK: one that soon passes although it has an interval of an
// hour, one without a shell, and one whose program isn't there, which must not take the app down.
func TestHealthchecks(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up()
	h.bring("box:1", boxImage(t))
	const serve = "exec busybox httpd -f -p 8080 -h /etc"
	build := func(name, file string) {
		t.Helper()
		h.ltc("build", name, h.folder(name, map[string]string{"Dockerfile": file}))
	}
	build("slow", "FROM cluster/box:1\nEXPOSE 8080\nHEALTHCHECK --interval=1h CMD ls /tmp/ready\nCMD "+serve)
	build("bare", "FROM scratch\nCOPY --from=cluster/box:1 /bin/busybox /bin/busybox\nEXPOSE 8080\n"+
		`HEALTHCHECK --interval=1h CMD ["/bin/busybox", "sh", "-c", "test \"$0\" = \"it's\"", "it's"]`+
		"\n"+`CMD ["/bin/busybox", "httpd", "-f", "-p", "8080"]`)
	build("nocurl", "FROM cluster/box:1\nEXPOSE 8080\nHEALTHCHECK --interval=1h CMD curl -f http://localhost:8080/\nCMD "+serve)

	h.ltc("create", "slow", "cluster/slow", "--no-wait")
	h.waitFor(long, "slow", "runs", func(in app.Instance) bool { return in.State == app.Running && in.Unready })

	// The request waits until the client gives up, or until the router no longer expects the instance.
	if code, _, err := h.get("slow."+domain, "/passwd"); !os.IsTimeout(err) && code != http.StatusServiceUnavailable {
		t.Errorf("before its HEALTHCHECK passes: %d %v", code, err)
	}

	h.ltc("exec", "slow", "--", "sh", "-c", "touch /tmp/ready")
	h.waitFor(long, "slow", "is ready", func(in app.Instance) bool { return in.State == app.Running && !in.Unready }) // not an hour later
	eventually(t, long, "the router has learned it", func() string {
		if code, body, err := h.get("slow."+domain, "/passwd"); !strings.Contains(body, "ann") {
			return fmt.Sprint(code, body, err)
		}
		return ""
	})

	if out := h.ltc("status", "slow"); !strings.Contains(out, `the image's HEALTHCHECK: command "ls /tmp/ready", timeout 30s, every 1h0m0s`) {
		t.Errorf("status:\n%s", out)
	}
	h.ltc("create", "bare", "cluster/bare")

	before := h.status("slow").Instances[0].GUID
	h.lattice("update", "slow", "--image", "cluster/nocurl", "--timeout", "5s")
	const verdict = `the check's command ended with exit code 127: /bin/sh: curl: not found`
	eventually(t, long, "explain says what's wrong", func() string {
		s := h.explain("slow")
		if !s.Healthy && strings.Contains(s.Summary, verdict) && strings.Contains(s.Suggestions[1].Command, "--no-readiness") {
			return ""
		}
		return s.Summary
	})

	h.mustGet("slow."+domain, "/passwd")
	if in := h.status("slow").Instances; len(in) != 2 || (in[0].GUID != before && in[1].GUID != before) {
		t.Errorf("the old instance is gone: %+v", in)
	}

	eventually(t, 2*unreadyNotice, "an event says so, too", func() string {
		for _, e := range h.journal("slow") {
			if e.Kind == app.EventInstanceUnready && strings.Contains(e.Message, verdict) {
				return ""
			}
		}
		return h.ltc("events", "slow")
	})

	h.ltc("update", "slow", "--no-readiness")
	if s := h.explain("slow"); !s.Healthy {
		t.Errorf("without the check: %+v", explain.Explanation{Summary: s.Summary, Suggestions: s.Suggestions})
	}
}

const unreadyNotice = 30 * time.Second // see cells/agent
