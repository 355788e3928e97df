package address

import (
	"net/netip"
	"strings"
	"testing"
)

func TestChoose(t *testing.T) {
	list := func(text string) (all []netip.Addr) {
		for a := range strings.FieldsSeq(text) {
			all = append(all, netip.MustParseAddr(a))
		}
		return all
	}

	for _, tt := range []struct{ name, last, byDefault, toPeers, all, want string }{
		{"a new lease", "10.0.0.2", "10.0.0.9", "10.0.0.9", "10.0.0.9", "10.0.0.9"},
		{"the old address lingers", "10.0.0.2", "10.1.0.9", "10.1.0.9", "10.0.0.2 10.1.0.9", "10.1.0.9"},
		{"the network comes up", "127.0.0.1", "10.0.0.2", "", "10.0.0.2", "10.0.0.2"},
		{"it comes up without a gateway", "127.0.0.1", "", "", "10.0.0.2", "10.0.0.2"},
		{"between two leases", "10.0.0.2", "", "", "", "10.0.0.2"},
		{"a VPN takes the default route", "10.0.0.2", "172.16.0.5", "10.0.0.2", "10.0.0.2 172.16.0.5", "10.0.0.2"},
		{"a laptop without other nodes", "10.0.0.2", "172.16.0.5", "", "10.0.0.2 172.16.0.5", "172.16.0.5"},
		{"the gateway is gone", "10.0.0.2", "", "", "100.64.0.1 10.0.0.2", "10.0.0.2"},
		{"a new lease without a gateway", "10.0.0.2", "", "10.0.0.9", "100.64.0.1 10.0.0.9", "10.0.0.9"},
	} {
		n := network{toPeers: list(tt.toPeers), all: list(tt.all)}
		n.byDefault, _ = netip.ParseAddr(tt.byDefault)
		if got := choose(netip.MustParseAddr(tt.last), n); got.String() != tt.want {
			t.Errorf("%s: got %v, want %s", tt.name, got, tt.want)
		}
	}
}
