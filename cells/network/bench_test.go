//go:build linux

package network

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"lattice/cells"
)

// BenchmarkAttach measures Attach and Release on a host with twenty other
// containers, and how soon after the start of Attach the container responds.
// Every container gets a new namespace; creating it is not included.
func BenchmarkAttach(b *testing.B) {
	if os.Getenv(hostEnv) == "" {
		out, err := hostCommand(b.Context(), "-test.run=^$", "-test.bench=^BenchmarkAttach$", "-test.benchtime=100x").CombinedOutput()
		b.Logf("%s", out)
		if err != nil {
			b.Fatal(err)
		}
		return
	}

	loopbackUp(b)
	n, err := Open(Config{Name: testName, Dir: b.TempDir()})
	check(b, err)
	defer n.Close()

	check(b, n.Restore(b.Context(), nil))
	for i := range 20 {
		l, err := n.Reserve(string(rune('a'+i)), "app", []int{8080})
		check(b, err)
		check(b, n.Attach(b.Context(), l, newNode(b, l.GUID, 0).pid))
	}

	var attach, answer, release []time.Duration
	for b.Loop() {
		l, err := n.Reserve("x", "app", []int{8080})
		check(b, err)
		c := newNode(b, "x", 0)
		c.listen(":8080")
		start := time.Now()
		check(b, n.Attach(context.Background(), l, c.pid))
		attach = append(attach, time.Since(start))
		hostReaches(b, testContainer{c, l}.direct(), "x", cellIP(n.subnet).String())
		answer = append(answer, time.Since(start))
		start = time.Now()
		check(b, n.Release(context.Background(), "x"))
		release = append(release, time.Since(start))
	}

	report(b, "attach", attach)
	report(b, "answer", answer)
	report(b, "release", release)
}

func report(b *testing.B, what string, took []time.Duration) {
	slices.Sort(took)
	for name, at := range map[string]int{"-p50-ms": len(took) / 2, "-p95-ms": len(took) * 95 / 100} {
		b.ReportMetric(float64(took[at].Microseconds())/1000, what+name)
	}
}

// BenchmarkVirtualAddress measures how long it takes to connect to an instance
// by virtual address and directly, in turn, and to change one of 1,000 apps.
func BenchmarkVirtualAddress(b *testing.B) {
	if os.Getenv(hostEnv) == "" {
		out, err := hostCommand(b.Context(), "-test.run=^$", "-test.bench=^BenchmarkVirtualAddress$", "-test.benchtime=3000x").CombinedOutput()
		b.Logf("%s", out)
		if err != nil {
			b.Fatal(err)
		}
		return
	}

	loopbackUp(b)
	n, err := Open(Config{Name: testName, Dir: b.TempDir()})
	check(b, err)
	defer n.Close()

	check(b, n.Restore(b.Context(), nil))
	p := privateNetwork()
	check(b, n.SetPrivateNetwork(b.Context(), p))
	client := newAppContainer(b, n, "client", "client")
	server := newAppContainer(b, n, "server", "server")
	p.Services = []cells.Service{service("server", 1, server)}

	for i := range 1000 {
		s := cells.Service{App: fmt.Sprintf("app%d.p%d", i, i/5), Address: netip.AddrFrom4([4]byte{10, 190, byte(i / 250), byte(i % 250)})}
		for j := range 1 + i%9 {
			s.Instances = append(s.Instances, cells.ServiceInstance{
				Index: j, IP: netip.AddrFrom4([4]byte{10, 150, byte(i / 20), byte(10*(i%20) + j)}),
			})
		}
		p.Services = append(p.Services, s)
	}

	check(b, n.SetPrivateNetwork(b.Context(), p))
	var virtual, direct, change []time.Duration
	for i := 0; b.Loop(); i++ {
		virtual = append(virtual, client.connects(at(p.Services[0])))
		direct = append(direct, client.connects(server.direct()))
		if i%100 == 0 {
			p.Services = slices.Clone(p.Services)
			p.Services[500].Instances = slices.Clone(p.Services[500].Instances)
			p.Services[500].Instances[0].Unready = i%200 == 0
			start := time.Now()
			check(b, n.SetPrivateNetwork(b.Context(), p))
			change = append(change, time.Since(start))
		}
	}

	report(b, "virtual", virtual)
	report(b, "direct", direct)
	report(b, "change", change)
}

// connects returns how long it takes to open a connection.
func (c *node) connects(addr string) time.Duration {
	c.t.Helper()
	out, err := c.ask("time", addr)
	check(c.t, err)
	took, err := time.ParseDuration(out)
	check(c.t, err)
	return took
}
