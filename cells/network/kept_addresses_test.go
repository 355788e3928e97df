//go:build linux

package network

import (
	"net/netip"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

func TestKeptAddressesStayWithTheirService(t *testing.T) {
	subnet := prefixOf("10.128.1.0/27")
	n := &Network{subnet: subnet, ips: newNumberPool(capacity(subnet))}
	keep := func(i int) {
		n.private.Kept = append(n.private.Kept, cells.KeptAddress{IP: containerIP(subnet, i), App: "web", ID: app.NewGUID()})
	}
	for round := range 100 { // each is an update of web, and a task
		i, _ := n.allocateAddress(app.NewGUID(), "web")
		if round >= spareAddresses {
			if oldest := n.private.Kept[0].IP; containerIP(subnet, i) != oldest {
				t.Fatalf("round %d: web gets %v, want its oldest address %v", round, containerIP(subnet, i), oldest)
			}
			n.private.Kept = n.private.Kept[1:]
		}

		keep(i)
		n.ips.release(i)
		task, _ := n.allocateAddress(app.NewGUID(), "task")
		for _, k := range n.private.Kept {
			if k.IP == containerIP(subnet, task) {
				t.Fatalf("round %d: a task gets %v, which is kept for web", round, k.IP)
			}
		}
		n.ips.release(task)
	}

	last := n.private.Kept[len(n.private.Kept)-1]
	i, _ := n.allocateAddress(app.NewRunGUID(last.ID), "web")
	n.ips.release(i)
	if containerIP(subnet, i) != last.IP {
		t.Errorf("after a restart, the container has %v, want %v again", containerIP(subnet, i), last.IP)
	}

	seen := map[int]bool{}
	for i, ok := n.allocateAddress(app.NewGUID(), "other"); ok; i, ok = n.allocateAddress(app.NewGUID(), "other") {
		seen[i] = true
	}

	if len(seen) != capacity(subnet) {
		t.Errorf("got %d addresses, want all %d: kept ones are used when nothing else is left", len(seen), capacity(subnet))
	}
}

func TestFormerAndFixedAddresses(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{Dir: t.TempDir()})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		old := newAppContainer(t, n, "old", "web")
		next := newAppContainer(t, n, "next", "web")
		client := newAppContainer(t, n, "client", "client")
		stranger := newAppContainer(t, n, "stranger", "web.other")
		fixed := service("client", 2, client)
		fixed.Compose = &cells.ComposeNames{}
		fixed.Addresses = []netip.Addr{netip.MustParseAddr("172.20.0.5")}
		p.Services = []cells.Service{service("web", 1, old, next), fixed}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		client.reaches(old.direct(), "old", "172.20.0.5")
		echo := old.attachment.IP.String() + ":7"
		client.holds("tcp", echo, "old")
		client.holds("udp", echo, "old")

		p.Kept = []cells.KeptAddress{{IP: old.attachment.IP, App: "web", Successor: next.attachment.IP}}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		client.reaches(old.direct(), "next", "172.20.0.5")
		stranger.refused(old.direct())
		hostReaches(t, old.direct(), "old", "10.128.1.1") // as health checks do
		check(t, n.checkTable())
		client.stillHolds("tcp", echo, "old")
		client.stillHolds("udp", echo, "next")

		// The address is in use again, and the client has lost its fixed one.
		p.Kept = nil
		p.Services = []cells.Service{p.Services[0], service("client", 2, client)}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		client.reaches(old.direct(), "old", client.attachment.IP.String())
		client.stillHolds("udp", echo, "old")
		check(t, n.checkTable())
	})
}
