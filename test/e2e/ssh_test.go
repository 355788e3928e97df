package e2e

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// TestSessions opens sessions of all kinds in containers on a cell elsewhere.
func TestSessions(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "brain", "c1")
	h, c1 := l.host("brain"), l.host("c1")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:v1", boxImage(t))
	h.start("brain")
	h.waitReady(h.procs[len(h.procs)-1])
	token := strings.TrimSpace(h.ltc("token"))
	cell := c1.start("cell", "--join", h.addr, "--token", token)
	c1.waitReady(cell)
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	h.ltc("create", "box", "10.99.0.1:5000/box:v1", "-i", "2", "--no-monitor", "--no-routes")
	h.ltc("create", "hello", "lattice/hello")

	t.Run("exit codes", h.on(exitCodes))
	t.Run("input and output", h.on(inputAndOutput))
	t.Run("terminal", h.on(terminalSession))
	t.Run("confined as the app", h.on(confinedAsTheApp))
	t.Run("no shell in the image", h.on(noShell))
	t.Run("task", h.on(taskSession))
	t.Run("copy", h.on(copyFiles))
	t.Run("forward", h.on(forwardPorts))
	t.Run("who may", h.on(whoMay))
	t.Run("plain ssh", h.on(plainSSH))
	t.Run("told", h.on(sessionsAreTold))
	t.Run("cell is killed", func(t *testing.T) { h.with(t).cellIsKilled(cell) })
}

// on returns a test with h as its host.
func (h *host) on(f func(*host)) func(*testing.T) {
	return func(t *testing.T) { f(h.with(t)) }
}

// with returns h for a test below the one that made it.
func (h *host) with(t *testing.T) *host {
	l := *h.lab
	l.t = t
	below := *h
	below.lab = &l
	return &below
}

// feed runs a client command with something to read.
func (h *host) feed(in io.Reader, args ...string) (code int, stdout []byte, stderr string) {
	h.t.Helper()
	var out, errs bytes.Buffer
	cmd := h.command(h.binary, args...)
	cmd.Stdin = in
	cmd.Stdout = &out
	cmd.Stderr = &errs
	timer := time.AfterFunc(3*time.Minute, func() { cmd.Process.Kill() })
	defer timer.Stop()

	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		h.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.Bytes(), errs.String()
}

func exitCodes(h *host) {
	for _, c := range []struct {
		args []string
		code int
		says string // part of standard error; empty: nothing at all
	}{
		{[]string{"exec", "box", "--", "true"}, 0, ""},
		{[]string{"exec", "box", "--", "sh", "-c", "exit 7"}, 7, ""},
		{[]string{"exec", "box", "--", "no-such-program"}, 127, "not in the image's PATH"},
		{[]string{"exec", "box", "--", "/etc/passwd"}, 126, "not executable"},
		{[]string{"exec", "box", "--", "sh", "-c", "kill -9 $$"}, 137, ""},
		{[]string{"exec", "box", "--", "sh", "-c", "kill -TERM $$"}, 143, ""},
		{[]string{"ssh", "box", "--", "exit 7"}, 7, ""},
		{[]string{"ssh", "box", "--", "no-such-program"}, 127, "not found"},
		{[]string{"ssh", "box", "false"}, 1, ""},
		{[]string{"exec", "box", "-i", "5", "--", "true"}, 14, "instance box/5 does not exist: box has instances 0 to 1"},
		{[]string{"exec", "none", "--", "true"}, 14, "none"},
		{[]string{"exec", "box/1", "-i", "0", "--", "true"}, 13, "--index"},
		{[]string{"ssh", "box", "-N"}, 13, "-L or -R"},
		{[]string{"exec", "box"}, 13, "a command"},
	} {
		code, out, errs := h.lattice(c.args...)
		if code != c.code || (c.says == "" && errs != "") || !strings.Contains(errs, c.says) {
			h.t.Errorf("%s: exit code %d, want %d; %q, want %q; %s", strings.Join(c.args, " "), code, c.code, errs, c.says, out)
		}
	}

	if out := h.ltc("exec", "box", "-i", "1", "-e", "MORE=x y", "--", "sh", "-c",
		"echo $FROM_IMAGE $MORE $INSTANCE_INDEX"); out != "yes x y 1\n" {
		h.t.Errorf("environment: %q", out)
	}
}

func inputAndOutput(h *host) {
	code, out, errs := h.feed(strings.NewReader("b\na\n"), "exec", "box", "--", "sh", "-c", "cat; echo err >&2")
	if code != 0 || string(out) != "b\na\n" || errs != "err\n" {
		h.t.Errorf("input to its end: %d %q %q", code, out, errs)
	}
	if code, out, _ := h.feed(nil, "exec", "box", "--", "cat"); code != 0 || len(out) != 0 {
		h.t.Errorf("no input: %d %q", code, out)
	}

	big := make([]byte, 50<<20)
	_, _ = rand.NewChaCha8([32]byte{7}).Read(big)
	began := time.Now()

	code, out, errs = h.feed(bytes.NewReader(big), "exec", "box", "--", "cat")
	if code != 0 || sha256.Sum256(out) != sha256.Sum256(big) {
		h.t.Errorf("50 MB both ways: exit code %d, %d bytes came back, %s", code, len(out), errs)
	}

	h.t.Logf("50 MB there and back took %v", time.Since(began))
	code, out, _ = h.feed(bytes.NewReader(big), "exec", "box", "--", "true") // doesn't read
	if code != 0 || len(out) != 0 {
		h.t.Errorf("a program that does not read: %d %q", code, out)
	}

	cmd := h.command(h.binary, "exec", "box", "--", "sh", "-c", "trap 'echo got it; exit 5' INT; echo ready; while :; do sleep 1 & wait; done")
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	defer cmd.Process.Kill()

	lines := bufio.NewReader(pipe)
	for _, want := range []string{"ready\n", "got it\n"} {
		if line, err := lines.ReadString('\n'); line != want {
			h.t.Fatalf("%q %v, want %q", line, err, want)
		}
		if want == "ready\n" {
			cmd.Process.Signal(syscall.SIGINT)
		}
	}

	_ = cmd.Wait()
	if cmd.ProcessState.ExitCode() != 5 {
		h.t.Errorf("Ctrl-C without a terminal: exit code %d, want 5", cmd.ProcessState.ExitCode())
	}
}

func terminalSession(h *host) {
	cmd := h.command(h.binary, "ssh", "box/0")
	cmd.Env = append(cmd.Env, "TERM=vt100")
	x := inTerminal(h.t, cmd, 90, 30)
	x.expect("Connecting to box/0")
	x.expect("$ ")
	x.say("stty size; echo $TERM\n")
	x.expect("30 90\r\nvt100")
	x.resize(121, 41)
	x.hasSize("41 121")
	x.say("(echo start; sleep 1000)\n") // the subshell is in the foreground before it prints, so it gets the Ctrl-C
	x.expect("\nstart\r\n")
	x.say("\x03")
	x.say("echo code=$?\n")
	x.expect("code=130")
	began := time.Now()
	x.say("exit 3\n")
	code := x.end()
	h.t.Logf("the end of a terminal took %v", time.Since(began))
	if code != 3 {
		h.t.Errorf("exit code %d, want 3", code)
	}
}

// confinedAsTheApp compares what a session may with what the app may.
func confinedAsTheApp(h *host) {
	const look = "grep -E '^(Uid|Gid|Cap|NoNewPrivs|Seccomp)' /proc/%s/status; cat /proc/%s/cgroup"
	script := strings.ReplaceAll(look, "grep -E '^(Uid|Gid|Cap|NoNewPrivs|Seccomp)' /proc/%s/status", "cat /proc/%s/status")
	of := func(pid string) string {
		out := h.ltc("exec", "box/0", "--", "sh", "-c", strings.ReplaceAll(script, "%s", pid))
		keep := regexp.MustCompile(`(?m)^(Uid|Gid|Cap\w+|NoNewPrivs|Seccomp\w*|\d+):.*$`)
		return strings.Join(keep.FindAllString(out, -1), "\n")
	}

	if session, instance := of("self"), of("1"); session != instance || !strings.Contains(session, "Seccomp:\t2") {
		h.t.Errorf("a session has\n%s\nthe app has\n%s", session, instance)
	}
}

func noShell(h *host) {
	code, out, errs := h.lattice("exec", "hello", "--", "/bin/hello", "no-such-argument")
	if code == 127 {
		h.t.Errorf("its own program: %d %s %s", code, out, errs)
	}

	code, _, errs = h.lattice("ssh", "hello")
	if code != 127 || !strings.Contains(errs, "no shell") || !strings.Contains(errs, "ltc exec") {
		h.t.Errorf("shell: %d %s", code, errs)
	}
	if code, _, errs = h.lattice("ssh", "hello", "--", "ls | wc"); code != 127 || !strings.Contains(errs, "no shell") {
		h.t.Errorf("line for a shell: %d %s", code, errs)
	}
	if got := h.ltc("cp", "hello:/bin/hello", filepath.Join(h.dir, "hello-copy")); got != "" {
		h.t.Errorf("cp prints %q", got)
	}
	if info, err := os.Stat(filepath.Join(h.dir, "hello-copy")); err != nil || info.Size() < 1<<20 {
		h.t.Errorf("copy of a program: %v %v", info, err)
	}
}

func taskSession(h *host) {
	h.ltc("run", "10.99.0.1:5000/box:v1", "--name", "job", "--detach", "--", "sh", "-c", "trap 'exit 0' TERM; sleep 1000 & wait")
	eventually(h.t, time.Minute, "the task runs", func() string {
		code, out, errs := h.lattice("exec", "job", "--", "echo", "hi")
		if code != 0 || out != "hi\n" {
			return fmt.Sprintf("%d %s %s", code, out, errs)
		}
		return ""
	})

	if code, out, errs := h.lattice("ssh", "job", "--", "exit 6"); code != 6 {
		h.t.Errorf("%d %s %s", code, out, errs)
	}

	h.ltc("cancel-task", "job")
	if code, _, errs := h.lattice("exec", "job", "--", "true"); code != 14 || !strings.Contains(errs, "is not running") {
		h.t.Errorf("a task that has ended: %d %s", code, errs)
	}
	h.ltc("delete-task", "job")
}

func whoMay(h *host) {
	token := strings.TrimSpace(h.ltc("user", "add", "vera", "--role", "viewer"))
	cmd := h.command(h.binary, "exec", "box", "--", "true")
	cmd.Env = append(cmd.Env, "LATTICE_TOKEN="+token)
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "ask an admin") {
		h.t.Errorf("a viewer: %v %s", err, out)
	}

	admin := strings.TrimSpace(h.ltc("user", "add", "adam", "--role", "admin"))
	cmd = h.command(h.binary, "exec", "box", "--", "sh", "-c", "echo ready; sleep 1000")
	cmd.Env = append(cmd.Env, "LATTICE_TOKEN="+admin)
	var errs bytes.Buffer
	cmd.Stderr = &errs

	out, err := cmd.StdoutPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	defer cmd.Process.Kill()

	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		h.t.Fatalf("%q %v %s", line, err, errs.String())
	}

	h.ltc("user", "remove", "adam")
	_ = cmd.Wait()
	if cmd.ProcessState.ExitCode() != 255 || !strings.Contains(errs.String(), "adam") {
		h.t.Errorf("a user who was removed in mid-session: exit code %d, %s", cmd.ProcessState.ExitCode(), errs.String())
	}
	h.ltc("user", "remove", "vera")
}

// sessionsAreTold looks for the sessions in the journal.
func sessionsAreTold(h *host) {
	events := h.ltc("events", "-n", "-1", "-o", "json", "--kind", "session")
	for _, want := range []string{
		"session.opened", "session.closed", "exec sh", "exit code 7", `"actor":"admin"`, "dial " + h.addr + ":7100",
	} {
		if !strings.Contains(events, want) {
			h.t.Errorf("the journal lacks %q:\n%s", want, tail([]byte(events), 3000))
		}
	}

	if strings.Contains(events, "kill -9") {
		h.t.Error("the journal has more of a command than its first word")
	}
}

func (h *host) cellIsKilled(cell *proc) {
	cmd := h.command(h.binary, "exec", "box/0", "--", "sh", "-c", "echo ready; sleep 1000")
	var errs bytes.Buffer
	cmd.Stderr = &errs

	out, err := cmd.StdoutPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	defer cmd.Process.Kill()

	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		h.t.Fatalf("%q %v %s", line, err, errs.String())
	}

	cell.kill()
	_ = cmd.Wait()
	if cmd.ProcessState.ExitCode() != 255 || !strings.Contains(errs.String(), "the cell c1") {
		h.t.Errorf("exit code %d, %s", cmd.ProcessState.ExitCode(), errs.String())
	}

	c1 := h.host("c1")
	c1.waitReady(c1.start("cell"))
	eventually(h.t, time.Minute, "the cell is back", func() string {
		if n := count(h.status("box"), app.Running); n != 2 {
			return fmt.Sprintf("%d instances run", n)
		}

		code, out, errs := h.lattice("exec", "box/0", "--", "ps")
		if code != 0 {
			return errs
		}
		if strings.Contains(out, "echo ready") {
			return "the command of the broken session still runs:\n" + out
		}
		return ""
	})
}
