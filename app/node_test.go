package app

import (
	"net/netip"
	"testing"
)

func TestContainerSources(t *testing.T) {
	ip := netip.MustParseAddr
	prefix := netip.MustParsePrefix
	docker := ip("172.17.0.1") // which every machine has
	n := ClusterNetwork{
		Range: prefix("10.192.0.0/11"),
		Cells: map[string]NetworkCell{"a": {Subnet: prefix("10.194.0.0/22")}, "b": {Subnet: prefix("10.194.4.0/22")}},
		Nodes: map[string]Node{
			"":  {Addresses: []netip.Addr{ip("192.0.2.9")}},
			"a": {Addresses: []netip.Addr{docker, ip("192.0.2.1")}},
			"b": {Addresses: []netip.Addr{docker, ip("192.0.2.2"), ip("198.51.100.2")}},
		},
	}

	for from, want := range map[string]string{
		"192.0.2.2:1024":           "10.194.4.1",
		"[::ffff:192.0.2.2]:32767": "10.194.4.1",
		"198.51.100.2:20000":       "10.194.4.1",
		"192.0.2.2:32768":          "192.0.2.2", // the machine itself
		"192.0.2.1:20000":          "192.0.2.1", // the router's machine, whose containers have their own addresses
		"172.17.0.1:20000":         "172.17.0.1",
		"192.0.2.9:20000":          "192.0.2.9", // a brain without containers
		"203.0.113.7:20000":        "203.0.113.7",
	} {
		if got := n.ContainerSources("a").Unmasked(netip.MustParseAddrPort(from)).Addr(); got != ip(want) {
			t.Errorf("a connection from %s comes from %v, want %s", from, got, want)
		}
	}
}

func TestNodeIsBounded(t *testing.T) {
	n := Node{Addresses: []netip.Addr{{}, netip.IPv6Loopback(), netip.MustParseAddr("127.0.0.1")}}
	if got := n.Normalized(); len(got.Addresses) > 0 {
		t.Errorf("got %v, want no addresses", got)
	}

	for i := range 1000 {
		n.Addresses = append(n.Addresses, netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}))
		n.ControlPorts = append(n.ControlPorts, uint16(i))
	}

	if got := n.Normalized(); len(got.Addresses) != maxNodeEntries || len(got.ControlPorts) != maxNodeEntries {
		t.Errorf("got %d addresses and %d ports", len(got.Addresses), len(got.ControlPorts))
	}
}
