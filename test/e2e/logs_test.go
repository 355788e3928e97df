package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/test/tier"
)

const (
	talkers      = 5
	talkersLines = 10_000

	// talkScript prints half of the lines at once, and the others when the file /sync/$0 exists.
	talkScript = `trap exit TERM
talk() { busybox seq $1 $2 | busybox sed 's/$/ is the number of this line/'; }
talk 1 5000
until [ -e /sync/$0 ]; do sleep 0.2; done
talk 5001 10000
busybox mktemp /sync/$0.XXXXXX >/dev/null
sleep 1000 & wait`
)

// TestLogsLoseNothing lets five instances write as fast as they can, the second half during a fault.
func TestLogsLoseNothing(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	l := newLab(t, "brain", "c1")
	brain := l.host("brain")
	c1 := l.host("c1")

	shared := filepath.Join(l.dir, "sync")
	// containers can't write to directories of root
	if err := errors.Join(os.Mkdir(shared, 0o777), os.Chmod(shared, 0o777), os.Chown(shared, 1000, 1000)); err != nil {
		t.Fatal(err)
	}

	brainDisk := memoryDisk(t, brain.data()+"/brain/logs")
	cellDisk := memoryDisk(t, c1.data()+"/cell/logs")
	boss := brain.start("brain")
	brain.waitReady(boss)
	cell := c1.start("cell", "--join", brain.addr, "--token", strings.TrimSpace(brain.ltc("token")), "--allow-path", shared)
	c1.waitReady(cell)
	brain.bring("box:1", boxImage(t))

	containers := map[string]map[int]string{}
	for _, c := range []struct {
		name        string
		fault, heal func()
	}{
		{"no-fault", func() {}, func() {}},
		{"brain-full", brainDisk.fill, func() {
			time.Sleep(2 * time.Second) // the cell tries meanwhile
			brainDisk.free()
		}},
		{"cell-full", cellDisk.fill, func() {
			time.Sleep(2 * time.Second) // so do the shims
			cellDisk.free()
		}},
		{"brain-killed", boss.kill, func() { boss = brain.start("brain"); brain.waitReady(boss) }},
		{"cell-killed", cell.kill, func() { cell = c1.start("cell", "--allow-path", shared); c1.waitReady(cell) }},
		{"network-cut", func() { l.run("ip", "-n", c1.ns, "link", "set", "eth0", "down") }, func() {
			time.Sleep(20 * time.Second)
			l.run("ip", "-n", c1.ns, "link", "set", "eth0", "up")
			l.run("ip", "-n", c1.ns, "route", "replace", "default", "via", "10.99.0.254")
		}},
	} {
		brain.ltc("create", c.name, "cluster/box:1", "-i", fmt.Sprint(talkers), "-m", "16",
			"--no-monitor", "--no-routes", "-v", shared+":/sync", "--", "sh", "-c", talkScript, c.name)
		containers[c.name] = guids(brain.status(c.name))
		if len(containers[c.name]) != talkers {
			t.Fatalf("%s has the containers %v", c.name, containers[c.name])
		}

		brain.awaitTalk(c.name, containers[c.name], talkersLines/2)
		c.fault()
		if err := os.WriteFile(filepath.Join(shared, c.name), nil, 0o644); err != nil {
			t.Fatal(err)
		}

		eventually(t, 2*time.Minute, c.name+": all lines are printed", func() string {
			if done, _ := filepath.Glob(filepath.Join(shared, c.name+".*")); len(done) < talkers {
				return fmt.Sprint(len(done), " instances are done")
			}
			return ""
		})
		c.heal()
		brain.awaitTalk(c.name, containers[c.name], talkersLines)
	}

	// The brain has them by itself.
	cell.kill()
	boss.kill()
	brain.waitReady(brain.start("brain"))
	brain.awaitTalk("brain-full", containers["brain-full"], talkersLines)
}

// memoryDisk mounts a small file system at dir.
func memoryDisk(t *testing.T, dir string) *disk {
	t.Helper()
	if err := errors.Join(os.MkdirAll(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=96m")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return &disk{t, dir}
}

// awaitTalk waits until the log has the first n lines of talkScript for each container, and nothing else of them.
func (h *host) awaitTalk(name string, containers map[int]string, n int) {
	h.t.Helper()
	eventually(h.t, 3*time.Minute, name+": the last lines arrive", func() string {
		_, found := h.api("GET", fmt.Sprintf("/api/v1/apps/%s/logs?grep=%%5E%d+is", name, n), "", true)
		for _, guid := range containers {
			if !strings.Contains(found, guid) {
				return "only " + found
			}
		}
		return ""
	})

	if n < talkersLines {
		return // they are checked with the others
	}

	var want []byte
	for i := range n {
		want = fmt.Appendln(want, i+1, "is the number of this line")
	}

	got := map[string][]byte{}
	counts := map[string]int{}
	for _, l := range h.logLines(name) {
		got[l.GUID] = fmt.Appendln(got[l.GUID], l.Text)
		counts[l.GUID]++
	}

	for index, guid := range containers {
		if counts[guid] != n || sha256.Sum256(got[guid]) != sha256.Sum256(want) {
			h.t.Errorf("%s/%d: got %d lines with the checksum %x, want %d with %x",
				name, index, counts[guid], sha256.Sum256(got[guid]), n, sha256.Sum256(want))
		}
	}
}

// TestDashboardSearchesLogs finds lines that are older than those the page begins with.
func TestDashboardSearchesLogs(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "one", "browser")
	h := l.host("one")
	h.up()
	h.bring("box:1", boxImage(t))
	h.ltc("create", "shop", "cluster/box:1", "--no-monitor", "--no-routes", "--", "sh", "-c", `trap exit TERM
		echo '{"level":"error","msg":"Payment (card) failed","http":{"status":502}}'; echo '{"level":"info","msg":"Payment (card) done"}'
		busybox seq 3000; sleep 1000 & wait`)
	b := newBrowser(l.host("browser"), "https://"+h.addr+":7443")
	status := func(pattern string) {
		t.Helper()
		b.until("the status is "+pattern, "/^"+pattern+"$/.test(document.querySelector('.logbar [role=status]')?.innerText)")
	}

	choose := func(label, value string) {
		t.Helper()
		field := "document.querySelector(" + js("[aria-label='"+label+"']") + ")"
		b.until("there is the field "+label, field)
		eval[bool](b, field+".value = "+js(value)+"; "+field+".dispatchEvent(new Event('change'))")
	}

	press := func(selector string) {
		t.Helper()
		b.until("there is "+selector, "(e => e && !e.click())(document.querySelector("+js(selector)+"))")
	}

	b.open("/")
	b.fill("input[type=password]", h.token())
	b.click("Log in")
	b.see("Cluster")
	b.open("/apps/shop/logs")
	status(`last \d+ lines`)
	b.fill("input[aria-label='Filter lines']", "payment (c")
	status("2 lines")
	press(".log .line")
	press("[aria-label='Show only http.status=502']")
	status("1 line")
	choose("Time range", "3600")
	b.until("the address has the range", "location.search.includes('range=3600')")
	status("1 line")
	press("[title^='A link']")
	status("1 line, paused at .*")
	link := eval[string](b, "location.pathname + location.search")

	press(".logbar [aria-pressed=true]")
	h.ltc("scale", "shop", "2")
	status("2 lines")
	choose("Time range", "custom")
	choose("To", "2020-01-01T00:00")
	status("0 lines")

	b.open(link)
	status("1 line, paused at .*")
	b.see("http.status 502")
	b.mustHaveNoErrors()
}
