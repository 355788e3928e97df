package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

const sleepImage = "10.99.0.1:5000/box:1"

// echoServer echoes lines at port 5432, and counts in /tmp/ticks while it runs.
const echoServer = `trap 'exit 0' TERM; nc -ll -p 5432 -e cat & while :; do echo >>/tmp/ticks; sleep 0.1; done`

// sleepLab returns a brain and a cell, in the zones z1 and z2, with their processes.
func sleepLab(t *testing.T) (h, cell *host, brainProc, cellProc *proc) {
	l := newLab(t, "brain", "c1")
	h, cell = l.host("brain"), l.host("c1")
	h.registry()
	h.pushImage(sleepImage, boxImage(t))
	brainProc = h.up("--zone", "z1")
	cellProc = cell.start("cell", "--zone", "z2", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token")))
	cell.waitReady(cellProc)
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	return h, cell, brainProc, cellProc
}

func (h *host) createSleeper(name, zone, mode, script string, flags ...string) {
	args := []string{"create", name, sleepImage, "-m", "32", "-p", "5432", "--no-routes", "--zone", zone}
	h.ltc(append(append(args, flags...), "--sleep-after", "1s", "--sleep-mode", mode, "--", "sh", "-c", script)...)
}

// awaitSleep waits until the only instance of an app satisfies a condition, and returns it.
func (h *host) awaitSleep(name, what string, ok func(app.SleepStatus) bool) (in app.Instance) {
	h.t.Helper()
	eventually(h.t, 2*time.Minute, name+" "+what, func() string {
		all := h.status(name).Instances
		if len(all) != 1 || all[0].Sleep == nil {
			return fmt.Sprintf("%+v", all)
		}
		if in = all[0]; !ok(*in.Sleep) {
			return fmt.Sprintf("%+v", *in.Sleep)
		}
		return ""
	})
	return in
}

// asleep waits until an app is frozen, or has no process left.
func (h *host) asleep(name string) (in app.Instance) {
	h.t.Helper()
	eventually(h.t, 2*time.Minute, name+" sleeps", func() string {
		in = h.awaitSleep(name, "sleeps", func(s app.SleepStatus) bool { return s.State == app.SleepAsleep })
		if state := containerState(in.GUID); state != map[bool]string{false: "frozen", true: "gone"}[in.Sleep.Stop] {
			return "its container is " + state
		}
		return ""
	})
	return in
}

func (h *host) wokenBy(name, by string) {
	h.t.Helper()
	h.awaitSleep(name, "was woken by "+by, func(s app.SleepStatus) bool { return strings.Contains(s.WokenBy, by) })
}

// containerState asks the kernel whether a container is frozen, running or gone.
func containerState(guid string) string {
	v1, _ := filepath.Glob("/sys/fs/cgroup/freezer/lattice/*/" + guid + "/freezer.state")
	v2, _ := filepath.Glob("/sys/fs/cgroup/lattice/*/" + guid + "/cgroup.freeze")
	files := append(v1, v2...)
	if len(files) == 0 {
		return "gone"
	}
	if state, _ := os.ReadFile(files[0]); string(state) == "FROZEN\n" || string(state) == "1\n" {
		return "frozen"
	}
	return "running"
}

// echoes connects to an instance of echoServer from its own host, and returns the connection once it has answered.
func (h *host) echoes(in app.Instance) net.Conn {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()

	c, err := h.dial(ctx, "tcp", in.IP+":5432")
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { c.Close() })

	c.SetDeadline(time.Now().Add(time.Minute))
	io.WriteString(c, "hello\n")
	if got, err := bufio.NewReader(c).ReadString('\n'); got != "hello\n" {
		h.t.Fatalf("%s answers %q, %v", in.Name(), got, err)
	}
	return c
}

func TestSleepByFreezing(t *testing.T) {
	tier.Long(t, "apps")
	testSleep(t, "freeze")
}
func TestSleepByStopping(t *testing.T) {
	tier.Long(t, "apps")
	testSleep(t, "stop")
}

// Whatever needs a sleeping app wakes it, and nothing else does.
func testSleep(t *testing.T, mode string) {
	t.Parallel()
	h, cell, brain, cellProc := sleepLab(t)
	h.ltc("create", "hello", "lattice/hello", "--zone", "z2", "--sleep-after", "1s", "--sleep-mode", mode, "--check-url", "/healthz",
		"--check-interval", "200ms")
	h.createSleeper("echo", "z2", mode, echoServer)
	h.ltc("create", "client", sleepImage, "-m", "32", "--no-routes", "--no-monitor", "--zone", "z1")
	// Each of these two keeps asking the other, on one connection for as long as it lasts.
	chat := `trap 'exit 0' TERM; nc -ll -p 5432 -e cat & ` +
		`while :; do (while echo; do sleep 0.1; done) | nc %s 5432 >/dev/null; sleep 0.1; done & wait`
	h.createSleeper("db.shop", "z2", mode, fmt.Sprintf(chat, "web"))
	h.createSleeper("web.shop", "z1", mode, fmt.Sprintf(chat, "db"))

	hello := h.asleep("hello")
	has(t, h.ltc("status", "hello"), "SLEEPING")
	h.mustGet("hello."+domain, "/")
	h.wokenBy("hello", "router")

	echo := h.asleep("echo")
	has(t, h.ltc("exec", "client", "--", "sh", "-c", "(echo by name; sleep 1) | nc -w 60 echo 5432 | head -1"), "by name")
	h.wokenBy("echo", "client")
	h.asleep("echo")
	has(t, h.ltc("exec", "echo", "--", "sh", "-c", "sleep 2; echo it stayed awake"), "it stayed awake")
	h.wokenBy("echo", "session")

	// A silent connection from outside keeps a whole project awake, on both cells.
	h.asleep("db.shop")
	c := h.echoes(h.asleep("web.shop"))
	h.awaitSleep("web.shop", "notices the connection", func(s app.SleepStatus) bool { return strings.Contains(s.UsedBy, "still open") })
	h.awaitSleep("db.shop", "stays awake", func(s app.SleepStatus) bool { return s.KeptAwakeBy == "web.shop/0 isn't idle" })
	c.Close()
	h.asleep("web.shop")
	h.asleep("db.shop")

	// Neither a killed brain nor a killed cell keeps an app from waking, and a restart wakes none.
	// The brain comes back last, because it would replace the instances of a cell that takes long to restart.
	before := h.asleep("hello")
	h.asleep("echo")
	asleep := containerState(echo.GUID)
	brain.kill()
	cell.echoes(echo).Close()
	eventually(t, 2*time.Minute, "echo sleeps again", func() string { return strings.TrimPrefix(containerState(echo.GUID), asleep) })

	cellProc.kill()
	if mode == "freeze" {
		cell.echoes(echo).Close()
	}
	cell.waitReady(cell.start("cell", "--zone", "z2"))
	h.up("--zone", "z1")
	h.asleep("echo")
	has(t, h.ltc("exec", "echo", "--", "echo", "there"), "there")
	if after := h.asleep("hello"); after.GUID != hello.GUID || after.Crashes != 0 || !after.Sleep.Since.Equal(before.Sleep.Since) {
		t.Errorf("before the restart: %+v, %+v\nafter it: %+v, %+v", before, before.Sleep, after, after.Sleep)
	}
	h.mustGet("hello."+domain, "/")

	h.asleep("hello")
	h.ltc("update", "hello", "--env", "COLOR=green")
	has(t, h.mustGet("hello."+domain, "/env"), "green")
	h.ltc("update", "echo", "--sleep-after", "0")
	eventually(t, time.Minute, "echo no longer sleeps", func() string {
		if in := h.status("echo").Instances[0]; in.Sleep != nil || in.GUID != echo.GUID || containerState(in.GUID) != "running" {
			return fmt.Sprintf("%+v", in)
		}
		return ""
	})
	h.ltc("remove", "hello")
}

// An app can still reach what it depends on while it stops to sleep, and one that shares a network stays awake for the others in it.
func TestSleepKeepsWhatOthersNeed(t *testing.T) {
	tier.Long(t, "apps")
	t.Parallel()
	h, _, _, _ := sleepLab(t)
	h.createSleeper("db.shop", "z1", "stop", echoServer)
	h.createSleeper("cache.shop", "z1", "freeze", echoServer)
	h.createSleeper("web.shop", "z1", "stop", `flush() { sleep 1; (echo "saved in $1"; sleep 1) | nc -w 5 $1 5432 | head -1; }; `+
		`trap 'flush db; flush cache; exit 0' TERM; nc -ll -p 5432 -e cat & wait`, "--stop-before", "db", "--stop-grace", "1m")
	for _, name := range []string{"web.shop", "db.shop", "cache.shop"} {
		h.asleep(name)
	}

	eventually(t, time.Minute, "web has saved its data", func() string {
		if log := h.ltc("logs", "web.shop", "--no-follow"); !strings.Contains(log, "saved in db") || !strings.Contains(log, "saved in cache") {
			return log
		}
		return ""
	})

	h.ltc("create", "owner", sleepImage, "-m", "32", "--no-routes", "--no-monitor", "--zone", "z1")
	h.createSleeper("sidecar", "z1", "freeze", echoServer, "--network-of", "owner")
	h.awaitSleep("sidecar", "stays awake", func(s app.SleepStatus) bool { return s.UsedBy == "owner, which shares its network" })
}

// Compose's commands, and backups, work on a project that sleeps.
func TestSleepOfComposeServices(t *testing.T) {
	tier.Long(t, "apps")
	t.Parallel()
	dir, backups := filepath.Join(t.TempDir(), "shop"), t.TempDir()
	l := newLab(t, "brain")
	h := l.host("brain")
	h.registry()
	h.pushImage(sleepImage, boxImage(t))
	h.up("--volume-backups", backups)
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	service := fmt.Sprintf(`image: %q, user: root, expose: [5432], command: [sh, -c, %q]`, sleepImage, echoServer)
	l.run("sh", "-ec", `mkdir -p "$0" && printf %s "$1" >"$0/compose.yaml"`, dir,
		fmt.Sprintf(`{services: {frozen: {%s, volumes: [a:/data]}, stopped: {%[1]s, volumes: [b:/data]}}, volumes: {a: {}, b: {}}}`, service))
	compose := func(args ...string) string {
		return h.ltc(append([]string{"compose", "--project-directory", dir}, args...)...)
	}
	compose("up", "-d")
	h.ltc("update", "frozen.shop", "--sleep-after", "1s")
	h.ltc("update", "stopped.shop", "--sleep-after", "1s", "--sleep-mode", "stop")
	compose("exec", "-T", "stopped", "sh", "-c", "echo kept >/tmp/file")
	bothSleep := func() { h.asleep("frozen.shop"); h.asleep("stopped.shop") }

	bothSleep()
	h.setPassphrase()
	h.ltc("volumes", "backup", "--project", "shop")
	bothSleep()
	has(t, compose("exec", "-T", "stopped", "cat", "/tmp/file"), "kept")
	bothSleep()
	compose("pause")
	compose("unpause")
	bothSleep()
	compose("stop")

	for _, name := range []string{"frozen.shop", "stopped.shop"} {
		if in := h.status(name).Instances[0]; in.LastExit == nil || in.LastExit.Code != 0 || in.Exits != 1 {
			t.Errorf("%s hasn't ended once, on its signal: %+v, %+v", name, in, in.LastExit)
		}
	}

	compose("start")
	bothSleep()
	h.echoes(h.asleep("stopped.shop")).Close()
	bothSleep()
	compose("down")
}
