//go:build linux

package network

import (
	"net/netip"
	"os"
	"slices"
	"strconv"
	"testing"

	"lattice/app"
	"lattice/test/tier"
)

func TestContainersDontPassForTheirMachine(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		const second, stranger = "198.51.100.2", "203.0.113.2" // both are the other host's, but only one is known as that
		outside := newOutside(t)
		outside.ip("addr add " + second + "/32 dev lo")
		outside.ip("addr add " + stranger + "/32 dev lo")
		outside.listen(":61000")
		outside.listen(":7443")
		n := newNetwork(t, Config{})
		p := privateNetwork()
		p.Machines = append(p.Machines, netip.MustParseAddr(second))
		check(t, n.SetPrivateNetwork(t.Context(), p))

		c := newAppContainer(t, n, "web", "web")
		for _, port := range []string{":61000", ":7443"} {
			c.refused(outsideIP + port)
			c.refused(second + port)
			c.reaches(stranger+port, "outside", hostIP)
			hostReaches(t, second+port, "outside", hostIP)
		}

		// Whichever ports container and host choose, the other machine tells them apart.
		_, err := outside.ask("tell-port", ":81")
		check(t, err)
		isContainer := func(out string, err error) bool {
			t.Helper()
			check(t, err)
			port, err := strconv.Atoi(out)
			check(t, err)
			return app.FirstContainerPort <= port && port <= app.LastContainerPort
		}

		for _, ports := range []string{"2000 3000", "40000 50000"} {
			const file = "/proc/sys/net/ipv4/ip_local_port_range"
			check(t, os.WriteFile(file, []byte(ports), 0))
			run(t, "nsenter --net=/proc/"+strconv.Itoa(c.pid)+"/ns/net sh -c 'echo "+ports+" >"+file+"'")
			got := []bool{isContainer(c.ask("dial", second+":81")), isContainer(dial(second+":81", dialTimeout))}
			if !slices.Equal(got, []bool{true, false}) {
				t.Errorf("with the ports %s, container and host are taken for containers: %v", ports, got)
			}
		}
	})
}

func TestHostPortsKeepStrangersAwayInIPv6(t *testing.T) {
	n := &Network{private: privateNetwork()}
	n.private.Nodes = append(n.private.Nodes, netip.MustParseAddr("2001:db8::2"))
	for from, want := range map[string]bool{"::1": true, "2001:db8::2": true, "2001:db8::3": false, "fe80::1%eth0": false} {
		if got := n.mayUseHostPort(netip.MustParseAddr(from)); got != want {
			t.Errorf("%s may connect: got %v, want %v", from, got, want)
		}
	}
}
