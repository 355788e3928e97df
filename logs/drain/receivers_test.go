package drain_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/egress"
	"lattice/logs/drain"
	"lattice/test/needs"
	"lattice/test/porttest"
)

// newCertificate returns the path of a file with a certificate for 127.0.0.1 that vouches for itself, and its key.
func newCertificate(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	about := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	cert, err1 := x509.CreateCertificate(rand.Reader, about, about, &key.PublicKey, key)
	private, err2 := x509.MarshalPKCS8PrivateKey(key)
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}

	path := filepath.Join(t.TempDir(), "cert.pem")
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	if err := os.WriteFile(path, both, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// rsyslog is Debian's syslog server. It writes what it receives to a file.
type rsyslog struct {
	t              *testing.T
	dir, conf, out string
	cmd            *exec.Cmd
}

// newRsyslog prepares a server. input are its listeners, and global its further settings.
func newRsyslog(t *testing.T, global, input string) *rsyslog {
	t.Helper()
	needs.Programs(t, "rsyslogd")

	dir := t.TempDir()
	r := &rsyslog{t: t, dir: dir, conf: filepath.Join(dir, "rsyslog.conf"), out: filepath.Join(dir, "out")}
	text := fmt.Sprintf(`global(workDirectory="%s" parser.escapeControlCharactersOnReceive="off" %s)
%s
template(name="line" type="string"
string="%%hostname%%|%%app-name%%|%%procid%%|%%msgid%%|%%syslogseverity-text%%|%%timestamp:::date-rfc3339%%|%%structured-data%%|%%msg%%\n")
action(type="omfile" file="%s" template="line")
`, dir, global, input, r.out)

	if err := os.WriteFile(r.conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.kill)
	return r
}

func (r *rsyslog) start() {
	r.t.Helper()
	r.cmd = exec.Command("rsyslogd", "-n", "-f", r.conf, "-i", filepath.Join(r.dir, "pid"))
	r.cmd.Stdout = r.t.Output()
	r.cmd.Stderr = r.t.Output()
	if err := r.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rsyslog) kill() {
	if r.cmd != nil {
		r.cmd.Process.Kill()
		r.cmd.Wait()
		r.cmd = nil
	}
}

// lines returns the lines that have arrived.
func (r *rsyslog) lines() []string {
	text, err := os.ReadFile(r.out)
	if err != nil {
		return nil // nothing yet
	}
	end := bytes.LastIndexByte(text, '\n') + 1
	return strings.Split(string(text[:end]), "\n")[:bytes.Count(text, []byte("\n"))]
}

// collector is the OpenTelemetry collector's receivers, see testdata.
type collector struct {
	otlp, loki string // URLs
	records    chan string
}

func startCollector(t *testing.T) *collector {
	t.Helper()
	program, err := filepath.Abs("../../build/collector")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(program); err != nil {
		t.Skip("build/collector is missing: run make test-integration-deps")
	}

	otlp := fmt.Sprintf("127.0.0.1:%d", porttest.Reserve(t))
	loki := fmt.Sprintf("127.0.0.1:%d", porttest.Reserve(t))
	cmd := exec.Command(program, otlp, loki)
	cmd.Stderr = t.Output()

	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	c := &collector{otlp: "http://" + otlp + "/v1/logs", loki: "http://" + loki + "/loki/api/v1/push", records: make(chan string, 100_000)}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		lines := bufio.NewScanner(out)
		lines.Buffer(nil, 32<<20)
		for lines.Scan() {
			c.records <- lines.Text()
		}
	}()
	t.Cleanup(func() {
		cmd.Process.Kill()
		<-ended
		cmd.Wait()
	})
	return c
}

// A running is a drain that runs until stop is called or the test ends.
type running struct {
	*drain.Drain
	stop func()
}

func start(t *testing.T, d app.LogDrain, from drain.Source, at drain.State) *running {
	t.Helper()
	d = d.WithDefaults()
	if err := d.Validate(); err != nil {
		t.Fatal(err)
	}

	x, err := drain.New(d, from, at, egress.Dialer{})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		x.Run(ctx)
	}()

	r := &running{x, func() { cancel(); <-ended }}
	t.Cleanup(r.stop)
	return r
}

// waitSent waits until the receiver has taken or refused n lines.
func (r *running) waitSent(t *testing.T, n int) {
	t.Helper()
	defer func() {
		_, problem, _ := r.Status()
		if t.Failed() {
			t.Log("problem: ", problem)
		}
	}()
	wait(t, fmt.Sprintf("%d lines were sent", n), func() bool { s, _, _ := r.Status(); return s.Sent+s.Dropped >= uint64(n) })
}

// wait waits until the condition is true.
func wait(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("after a minute it is still not true that %s", what)
		}
	}
}
