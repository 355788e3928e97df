package e2e

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// dnsImage is an image of testdata/dnsd.
func dnsImage(t *testing.T) v1.Image {
	t.Helper()
	program := filepath.Join(t.TempDir(), "dnsd")
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", program, "./testdata/dnsd")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	content, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := w.WriteHeader(&tar.Header{Name: "dnsd", Typeflag: tar.TypeReg, Mode: 0o755, Size: int64(len(content))}); err != nil {
		t.Fatal(err)
	}

	_, _ = w.Write(content) // Close returns the error
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	layer, err := testlab.Layer(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return standIn{entrypoint: "/dnsd", ports: "53/tcp 53/udp"}.image(t, layer)
}

// occupy runs a program that has a port of the host until the test ends.
func (h *host) occupy(args ...string) {
	h.t.Helper()
	cmd := h.command("busybox", append([]string{"nc", "-l"}, args...)...)
	stdin, err := cmd.StdinPipe() // it ends with its input
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		stdin.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// TestUDPRoute asks a name server in a container on another cell than the router's, at port 53 of
// a machine that has other name servers: one like systemd-resolved, and the one for containers.
func TestUDPRoute(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "brain", "c1", "outside")
	h := l.host("brain")
	c1 := l.host("c1")
	outside := l.host("outside")
	h.registry()
	h.pushImage("10.99.0.1:5000/dns:1", dnsImage(t))
	h.occupy("-u", "-s", "127.0.0.53", "-p", "53")
	h.occupy("-p", "5432")
	h.up("--memory-mb", "64")
	c1.waitReady(c1.start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token"))))
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")

	file := h.write("dns/compose.yaml",
		`services: {dns: {image: "10.99.0.1:5000/dns:1", mem_limit: 128m, ports: ["53:53/tcp", "53:53/udp", "127.0.0.1:5353:53/udp"]}}`)
	code, _, errs := h.lattice("apply", "-f", file)
	if code != 0 {
		t.Fatal(errs)
	}

	has(t, errs, "dns.dns is at "+domain+":53/udp, open to the network",
		"dns.dns is at 127.0.0.1:5353/udp, open to programs on the router's machine")
	if got := perCell(h.status("dns.dns")); got["c1"] != 1 {
		t.Errorf("instances by cell: %v, want one on c1", got)
	}

	ask := func(from *host, network, at string) string {
		resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return from.dial(ctx, network, at)
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		ips, err := resolver.LookupHost(ctx, "printer.example.")
		return fmt.Sprint(ips, err)
	}

	const found = "[192.0.2.53] <nil>"
	for _, at := range []struct {
		from          *host
		network, addr string
	}{{outside, "udp", h.addr + ":53"}, {outside, "tcp", h.addr + ":53"}, {h, "udp", "127.0.0.1:53"}, {h, "udp", "127.0.0.1:5353"}} {
		eventually(t, time.Minute, "there is an answer from "+at.addr+" by "+at.network, func() string {
			if got := ask(at.from, at.network, at.addr); got != found {
				return got
			}
			return ""
		})
	}

	if got := ask(outside, "udp", h.addr+":5353"); got == found {
		t.Error("a port at 127.0.0.1 answers another machine")
	}

	other := h.write("db/compose.yaml",
		`services: {web: {image: "10.99.0.1:5000/dns:1"}, db: {image: "10.99.0.1:5000/dns:1", ports: ["5432:53"]}}`)
	has(t, h.fails(13, "apply", "-f", other), "port 5432, which is already allocated: it is used by busybox on the brain's machine")
	if out := h.ltc("list", "-q"); strings.Contains(out, ".db") {
		t.Errorf("apps were created although a port was in use:\n%s", out)
	}
}
