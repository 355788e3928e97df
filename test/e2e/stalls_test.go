package e2e

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// stall stops the process until the result is called. Its kernel, network and containers carry on.
func (p *proc) stall() (resume func()) {
	p.cmd.Process.Signal(syscall.SIGSTOP)
	return func() { p.cmd.Process.Signal(syscall.SIGCONT) }
}

// A call is a connection from an app to port 5432 of another one.
type call struct {
	t     *testing.T
	in    io.Writer
	lines chan string // closed when the connection ends
}

func (h *host) call(from, to string) *call {
	h.t.Helper()
	cmd := h.command(h.binary, "exec", from, "--", "nc", to, "5432")
	in, err := cmd.StdinPipe()
	if err != nil {
		h.t.Fatal(err)
	}

	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })

	c := &call{h.t, in, make(chan string, 10)}
	go func() {
		defer close(c.lines)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.lines <- lines.Text()
		}
	}()
	c.works("at first")
	return c
}

// expect waits for a line, or with "" for the end of the connection.
func (c *call) expect(want, when string) {
	c.t.Helper()
	select {
	case got := <-c.lines:
		if got != want {
			c.t.Fatalf("%s: got %q, want %q", when, got, want)
		}
	case <-time.After(time.Minute):
		c.t.Fatalf("%s: the client is still waiting", when)
	}
}

func (c *call) works(when string) {
	c.t.Helper()
	fmt.Fprintln(c.in, 0)
	c.expect("slept 0", when)
}

// twoApps runs web beside the brain, and db on the cell c1. db answers each number after that many seconds.
func twoApps(t *testing.T, dbFlags ...string) (brain, c1 *host, cell *proc) {
	l := newLab(t, "brain", "c1")
	brain, c1 = l.host("brain"), l.host("c1")
	brain.registry()
	brain.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	brain.up("--zone", "z1")
	cell = c1.start("cell", "--zone", "z2", "--join", brain.addr, "--token", strings.TrimSpace(brain.ltc("token")))
	c1.waitReady(cell)
	brain.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	brain.ltc("create", "web", "10.99.0.1:5000/box:1", "--no-routes", "--no-monitor", "--zone", "z1")
	create := append([]string{"create", "db", "10.99.0.1:5000/box:1", "-p", "5432", "--no-routes", "--zone", "z2"}, dbFlags...)
	brain.ltc(append(create, "--", "nc", "-ll", "-p", "5432", "-e", "sh", "-c", "while read n; do sleep $n; echo slept $n; done")...)
	eventually(t, time.Minute, "web reaches db", func() string {
		_, out, errs := brain.lattice("ssh", "web", "--", "(echo 0; sleep 0.5) | nc -w 2 db 5432")
		return either(strings.Contains(out, "slept"), "no answer: "+errs)
	})
	return brain, c1, cell
}

// A connection to a database that can't move survives everything but the end of its machine.
func TestOnlyWhatIsGoneIsCut(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	brain, c1, cell := twoApps(t, "-v", "data:/data")
	db := brain.call("web", "db")

	shown := func(state string) {
		t.Helper()
		eventually(t, time.Minute, "c1 is "+state, func() string {
			out := brain.ltc("cells")
			_, row, _ := strings.Cut(out, "\nc1 ")
			return either(strings.Contains(row, state), out)
		})
	}

	for range 2 {
		resume := cell.stall()
		defer resume()

		shown("SLOW")
		time.Sleep(time.Second)
		if _, out, _ := brain.lattice("explain", "db"); !strings.Contains(out, "is slow") {
			t.Errorf("ltc explain db:\n%s", out)
		}

		db.works("during a stall")
		resume()
		shown("ALIVE")
	}

	resume := brain.procs[len(brain.procs)-1].stall()
	time.Sleep(2 * detection)
	resume()
	time.Sleep(detection)
	db.works("after a stall of the brain")
	if out := brain.ltc("events"); strings.Contains(out, app.EventCellDead) || !strings.Contains(out, app.EventCellFlapping) {
		t.Errorf("want a flapping cell, and no dead one:\n%s", out)
	}

	cell.kill()
	shown("DEAD")
	time.Sleep(detection)
	db.works("after Lattice was killed")
	brain.call("web", "db")
	cell = c1.start("cell")
	c1.waitReady(cell)
	shown("ALIVE")
	db.works("after Lattice was started again")

	time.Sleep(time.Second) // for the last ACK
	c1.run("ip", "-n", c1.ns, "link", "set", "eth0", "down")
	began := time.Now()
	db.expect("", "after the machine has gone")
	t.Logf("a client that only reads was reset after %v", time.Since(began).Round(time.Millisecond))
}

// An update waits for a slow request or response from another cell, but not for an idle connection.
func TestUpdateWaitsForOtherApps(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	brain, _, _ := twoApps(t, "--drain-timeout", "10m")
	idle, busy := brain.call("web", "db"), brain.call("web", "db")
	fmt.Fprintln(busy.in, 12)
	brain.ltc("update", "db", "-e", "NEW=1")
	busy.expect("slept 12", "during the update")
	idle.expect("", "after the update")

	pausing := brain.call("web", "db")
	fmt.Fprint(pausing.in, "0\n2\n2\n2\n2\n") // from the first answer on, the last bytes are the server's
	pausing.expect("slept 0", "before the second update")
	brain.ltc("update", "db", "-e", "NEW=2")
	for range 4 {
		pausing.expect("slept 2", "in a response with pauses")
	}
	if out := brain.ltc("events"); strings.Contains(out, app.EventInstanceCut) {
		t.Errorf("something was cut:\n%s", out)
	}
}
