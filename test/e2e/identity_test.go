package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/test/tier"
)

// dropAddress takes away the host's address and its routes, as when a lease ends.
func (h *host) dropAddress() { h.run("ip", "-n", h.ns, "addr", "flush", "dev", "eth0") }

// setAddress gives the host another address, as a DHCP client does, and announces it to its neighbours.
func (h *host) setAddress(addr string) {
	for _, other := range h.hosts {
		h.run("ip", "-n", other.ns, "neighbour", "flush", "to", addr)
	}
	h.run("sh", "-c", `printf "addr flush dev eth0\naddr add $1/24 dev eth0\nroute replace default via 10.99.0.254\n" | ip -n $0 -batch -`,
		h.ns, addr)
	h.addr = addr
}

// atTheirAddresses returns "" if the brain on h shows these cells alive at their current addresses, or else what it shows.
func (h *host) atTheirAddresses(cells ...*host) string {
	shown := map[string]string{}
	for _, c := range query[[]api.CellStatus](h, "/cells") {
		shown[c.ID] = fmt.Sprint(c.State, " at ", c.Address)
	}

	for _, c := range cells {
		if shown[c.name] != "ALIVE at "+c.addr {
			return fmt.Sprint(shown)
		}
	}
	return ""
}

func TestNodesFollowTheirAddresses(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	l := newLab(t, "brain", "c1", "clone")
	brain := l.host("brain")
	c1 := l.host("c1")
	clone := l.host("clone")
	brain.dropAddress() // a laptop that starts without a network
	brain.up("--zone", "z1")
	brain.setAddress("10.99.0.1")
	cell := c1.start("cell", "--zone", "z2", "--join", brain.addr, "--token", strings.TrimSpace(brain.ltc("token")))
	c1.waitReady(cell)
	brain.registry()
	brain.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	brain.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	for name, zone := range map[string]string{"near": "z1", "far": "z2"} {
		brain.ltc(append([]string{"create", name, "10.99.0.1:5000/box:1", "-m", "32", "-p", "5432", "--no-routes", "--no-check", "--zone", zone},
			saying(name)...)...)
	}

	brain.ltc("create", "web", "lattice/hello", "--zone", "z2", "-v", "data:/data")
	container := guids(brain.status("web"))[0]
	works := func(when string) {
		t.Helper()
		began := time.Now()
		eventually(t, time.Minute, "everything works "+when, func() string {
			if why := brain.atTheirAddresses(brain, c1); why != "" {
				return why
			}
			if in := brain.status("web").Instances; len(in) != 1 || in[0].Host != c1.addr {
				return fmt.Sprintf("%+v", in)
			}
			if code, _, err := brain.get("web."+domain, "/"); code != 200 {
				return fmt.Sprint("the router: ", code, err)
			}

			for from, to := range map[string]string{"near": "far", "far": "near"} { // needs the cell's connections to the brain, too
				if got := brain.answerFrom(from, to); got != to {
					return fmt.Sprintf("%s asked %s: %s", from, to, got)
				}
			}
			return ""
		})
		t.Logf("everything works %s: after %v", when, time.Since(began).Round(time.Millisecond))
	}

	works("at first")
	c1.setAddress("10.99.0.22")
	works("after the cell has moved")
	brain.setAddress("10.99.0.11")
	works("after the brain has moved")

	ca := filepath.Join(brain.data(), "brain", "ca.crt")
	if err := c1.in.Run("curl", "-fsS", "--cacert", ca, "https://10.99.0.11:7443/api/v1/ping"); err != nil {
		t.Errorf("the API's certificate at the new address: %v", err)
	}

	cell.stop()
	c1.dropAddress()
	brain.setAddress("10.99.0.12")
	cell = c1.start("cell", "--zone", "z2")
	c1.waitReady(cell)
	c1.setAddress("10.99.0.22")
	works("after the cell has started before its network, and missed a move of the brain")

	cell.stop()
	c1.setAddress("10.99.0.23")
	brain.setAddress("10.99.0.13")
	c1.waitReady(c1.start("cell", "--zone", "z2", "--join", brain.addr))
	works("after both have moved, and the cell was told where the brain is")
	if now := guids(brain.status("web"))[0]; now != container {
		t.Errorf("the container was replaced: %s, before %s", now, container)
	}

	// A copy of the cell's disk under another host name, with and without a network at its start.
	if err := os.MkdirAll(filepath.Join(clone.data(), "cell"), 0o700); err != nil {
		t.Fatal(err)
	}
	l.run("cp", filepath.Join(c1.data(), "cell", "join.json"), filepath.Join(clone.data(), "cell"))
	const refusal = `a node named "c1" is already running at 10.99.0.23`
	if code, _, errs := clone.lattice("cell", "--cell-id", ""); code == 0 || !strings.Contains(errs, refusal) {
		t.Errorf("the clone: exit code %d\n%s", code, errs)
	}
	clone.dropAddress()
	late := clone.start("cell", "--cell-id", "")
	clone.waitReady(late)
	clone.setAddress("10.99.0.3")
	clone.waitLog(late, time.Minute, refusal)
	works("after the clone was refused")
}

// Two machines must never both serve a cell's volumes.
func TestCloneOfAnAbsentCell(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	l := newLab(t, "brain", "c1", "clone")
	brain := l.host("brain")
	c1 := l.host("c1")
	clone := l.host("clone")
	brain.up()
	token := func() string { return strings.TrimSpace(brain.ltc("token")) }
	cell := c1.start("cell", "--join", brain.addr, "--token", token())
	c1.waitReady(cell)

	shown := func(state string) {
		t.Helper()
		eventually(t, time.Minute, "c1 is "+state, func() string {
			out := brain.ltc("cells")
			_, row, _ := strings.Cut(out, "\nc1 ")
			return either(strings.Contains(row, state), out)
		})
	}
	shown("ALIVE")

	resume := cell.stall()
	defer resume()
	shown("SLOW")
	clone.refused("a cell c1 is already running at "+c1.addr, "--join", brain.addr, "--token", token(), "--cell-id", "c1")
	l.run("cp", filepath.Join(c1.data(), "cell", "join.json"), filepath.Join(clone.data(), "cell"))
	clone.refused(`a node named "c1" is already running at `+c1.addr, "--cell-id", "c1")

	c1.run("ip", "-n", c1.ns, "link", "set", "eth0", "down")
	resume()
	eventually(t, time.Minute, "c1 is gone", func() string {
		out := brain.ltc("cells")
		return either(!strings.Contains(out, c1.addr), out)
	})
	clone.waitReady(clone.start("cell", "--cell-id", "c1"))
	shown(clone.addr)
	c1.run("ip", "-n", c1.ns, "link", "set", "eth0", "up")
	c1.waitLog(cell, 2*time.Minute, `a node named "c1" is already running at `+clone.addr)
	shown("ALIVE")
	shown(clone.addr)
}
