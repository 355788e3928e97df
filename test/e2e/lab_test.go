// Package e2e drives the built binary as a user would: real processes, real
// containers, one network namespace for each host.
package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	testlab "lattice/test/lab"

	"lattice/app"
	"lattice/test/needs"
)

// binary is what the tests run, unless $LATTICE_E2E_BINARY names another;
// `make build` makes it.
const binary = "../../bin/lattice"

func TestMain(m *testing.M) {
	testlab.CatchInterrupt()
	os.Exit(m.Run())
}

// A lab is a few hosts on one switch. Everything it made is gone when the test ends.
type lab struct {
	t      *testing.T
	net    *testlab.Lab
	id     string // in the names of namespaces and links
	dir    string
	binary string
	hosts  []*host
}

// A host is a network namespace with an address, a data directory and a client's home.
type host struct {
	*lab
	in             *testlab.Host
	name, ns, addr string
	procs          []*proc
}

// testedBinary returns the absolute path of the program under test.
func testedBinary(t *testing.T) string {
	t.Helper()
	bin, err := filepath.Abs(cmp.Or(os.Getenv("LATTICE_E2E_BINARY"), binary))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(bin); err != nil {
		t.Skipf("%v: run `make build` first", err)
	}
	return bin
}

// newLab makes a lab with the named hosts.
func newLab(t *testing.T, names ...string) *lab {
	t.Helper()
	if err := testlab.Interrupted(); err != nil {
		t.Skip(err)
	}
	needs.Root(t)
	needs.Programs(t, "ip", "nft", "curl")

	bin := testedBinary(t)
	network, err := testlab.New()
	if err != nil {
		t.Fatal(err)
	}

	l := &lab{t: t, net: network, id: network.ID, dir: network.Dir, binary: bin}
	t.Cleanup(l.tearDown)

	for i, name := range names {
		l.addHost(name, fmt.Sprintf("10.99.0.%d", i+1))
	}
	return l
}

func (l *lab) addHost(name, addr string) *host {
	l.t.Helper()
	in, err := l.net.Add(name, addr)
	if err != nil {
		l.t.Fatal(err)
	}
	h := &host{lab: l, in: in, name: name, ns: in.Namespace, addr: addr}
	l.hosts = append(l.hosts, h)
	return h
}

func (l *lab) host(name string) *host {
	for _, h := range l.hosts {
		if h.name == name {
			return h
		}
	}
	l.t.Fatalf("no host %q", name)
	return nil
}

// run runs a command that must succeed and returns its standard output. ip warns
// on standard error while another test creates or deletes a namespace.
func (l *lab) run(name string, args ...string) string {
	l.t.Helper()
	out, err := testlab.Output(exec.Command(name, args...))
	if err != nil {
		l.t.Fatal(err)
	}
	return out
}

// tearDown stops everything, shows logs when the test failed, and fails the
// test when something is left behind.
func (l *lab) tearDown() {
	for _, h := range l.hosts {
		for _, p := range h.procs {
			p.kill()
		}
		if l.t.Failed() && testlab.Interrupted() == nil {
			h.showLogs()
		}
		if code, _, stderr := h.lattice("down", "--delete-data"); code != 0 {
			l.t.Errorf("%s: lattice down: exit code %d\n%s", h.name, code, stderr)
		}
	}

	all := l.leftovers()
	for end := time.Now().Add(10 * time.Second); len(all) > 0 && time.Now().Before(end); all = l.leftovers() {
		time.Sleep(100 * time.Millisecond) // etcd outlives a killed brain for a moment, to hand over its leadership
	}

	for _, left := range all {
		l.t.Errorf("left behind: %s", left)
	}
	if err := l.net.Close(); err != nil {
		l.t.Errorf("remove the lab: %v", err)
	}
}

// leftovers lists mounts, processes, control groups, links and nft tables that
// the hosts should not have any more.
func (l *lab) leftovers() []string {
	var left []string
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(mounts)) {
		if strings.Contains(line, l.dir) {
			left = append(left, "mount "+strings.TrimSpace(line))
		}
	}

	cmdlines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, f := range cmdlines {
		if b, _ := os.ReadFile(f); bytes.Contains(b, []byte(l.dir)) {
			left = append(left, "process "+filepath.Base(filepath.Dir(f))+" "+strings.ReplaceAll(string(b), "\x00", " "))
		}
	}

	for _, h := range l.hosts {
		for line := range strings.Lines(l.run("ip", "-n", h.ns, "-o", "link")) {
			if !strings.Contains(line, " lo:") && !strings.Contains(line, " eth0@") {
				left = append(left, h.name+" link "+strings.TrimSpace(line))
			}
		}
		if tables := h.nft("list", "tables"); strings.Contains(tables, "lattice") {
			left = append(left, h.name+" nft "+tables)
		}
	}

	return left
}

func (h *host) data() string { return h.in.Data }
func (h *host) home() string { return h.in.Home }

// command returns a command that runs in the host's network.
func (h *host) command(name string, args ...string) *exec.Cmd { return h.in.Command(name, args...) }

func (h *host) nft(args ...string) string {
	out, err := h.command("nft", args...).CombinedOutput()
	if err != nil {
		h.t.Errorf("%s: nft %s: %v %s", h.name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// hangTimeout ends a command that hangs. It is no check of speed: on a busy machine, a backup can take minutes.
const hangTimeout = 10 * time.Minute

// lattice runs the binary to its end.
func (h *host) lattice(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	cmd := h.command(h.binary, args...)
	cmd.Stdout = &out
	cmd.Stderr = &errs
	timer := time.AfterFunc(hangTimeout, func() { cmd.Process.Kill() })
	defer timer.Stop()

	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		h.t.Fatalf("run lattice: %v", err)
	}
	if !timer.Stop() {
		fmt.Fprintf(&errs, "the test killed this command after %v\n", hangTimeout)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// ltc runs a client command that must succeed and returns its standard output.
func (h *host) ltc(args ...string) string {
	h.t.Helper()
	code, out, errs := h.lattice(args...)
	if code != 0 {
		h.t.Fatalf("ltc %s: exit code %d\n%s%s", strings.Join(args, " "), code, out, errs)
	}
	return out
}

// query returns what the API answers to a GET. Tests that poll do it so: each
// process of ltc takes a tenth of a second of CPU time.
func query[T any](h *host, path string) (v T) {
	h.t.Helper()
	code, body := h.api("GET", "/api/v1"+path, "", true)
	if code != 200 {
		h.t.Fatalf("GET %s: %d %s", path, code, body)
	}
	if err := json.Unmarshal([]byte(body), &v); err != nil {
		h.t.Fatalf("GET %s: %v\n%s", path, err, body)
	}
	return v
}

func (h *host) status(name string) app.Status {
	h.t.Helper()
	return query[app.Status](h, "/apps/"+name)
}

// A proc is a lattice process in the background.
type proc struct {
	cmd  *exec.Cmd
	log  string // path
	once sync.Once
}

// start runs the binary in the background; its log goes to a file.
func (h *host) start(args ...string) *proc {
	h.t.Helper()
	p := &proc{cmd: h.command(h.binary, args...), log: filepath.Join(h.dir, fmt.Sprintf("%s-%d.log", h.name, len(h.procs)))}
	f, err := os.Create(p.log)
	if err != nil {
		h.t.Fatal(err)
	}
	defer f.Close()

	p.cmd.Stdout = f
	p.cmd.Stderr = f
	if err := p.cmd.Start(); err != nil {
		h.t.Fatal(err)
	}

	h.procs = append(h.procs, p)
	return p
}

// kill ends the process with SIGKILL, as a crash would.
func (p *proc) kill() {
	p.once.Do(func() { p.cmd.Process.Kill(); p.cmd.Wait() })
}

// stop ends the process with SIGTERM and returns its exit code.
func (p *proc) stop() int {
	p.once.Do(func() { p.cmd.Process.Signal(syscall.SIGTERM); p.cmd.Wait() })
	return p.cmd.ProcessState.ExitCode()
}

func (h *host) showLogs() {
	for i, p := range h.procs {
		b, _ := os.ReadFile(p.log)
		h.t.Logf("--- %s, process %d:\n%s", h.name, i, tail(b, 12<<10))
	}
}

func tail(b []byte, n int) []byte { return b[max(0, len(b)-n):] }

// dial connects from inside the host's network.
func (h *host) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return h.in.Dial(ctx, network, addr)
}

// get asks the host's router for a path of an app, and returns status and body.
func (h *host) get(hostname, path string) (int, string, error) {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return h.dial(ctx, network, h.addr+":80")
		}}}

	resp, err := client.Get("http://" + hostname + path)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body), err
}

// mustGet is get for what must answer 200.
func (h *host) mustGet(hostname, path string) string {
	h.t.Helper()
	code, body, err := h.get(hostname, path)
	if err != nil || code != 200 {
		h.t.Fatalf("GET http://%s%s: %d %v\n%s", hostname, path, code, err, body)
	}
	return body
}

// eventually waits until ok returns "", and fails with what it last returned.
func eventually(t *testing.T, limit time.Duration, what string, ok func() string) {
	t.Helper()
	began := time.Now()
	for {
		why := ok()
		if why == "" {
			return
		}
		if err := testlab.Interrupted(); err != nil && time.Since(began) > 3*time.Second { // cleanups wait briefly, too
			t.Fatal(err)
		}
		if time.Since(began) > limit {
			t.Fatalf("%s: not within %v: %s", what, limit, why)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
