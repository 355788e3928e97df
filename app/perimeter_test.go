package app_test

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
)

var perimeter = app.Perimeter{
	Private:  netip.MustParsePrefix("10.192.0.0/11"),
	Machines: []netip.Addr{netip.MustParseAddr("192.168.1.2"), netip.MustParseAddr("2001:db8::2")},
	Ports:    []app.PortRange{{First: 7443, Last: 7443}, {First: 61000, Last: 64999}},
}

func TestPerimeter(t *testing.T) {
	plain := app.Project{Name: "shop"}
	host := plain.WithPermissions(app.Permissions(), nil)
	closed := host.WithEgress(app.Egress{})
	web := plain.WithEgress(app.Egress{
		Allow: []app.EgressRule{{To: "public", Protocol: "tcp", Ports: []app.PortRange{{First: 443, Last: 443}}}},
	})

	for _, tt := range []struct {
		project  app.Project
		to, want string // want is part of the error; empty: allowed
	}{
		{plain, "203.0.113.1:443", ""},
		{plain, "192.168.1.9:7443", ""},
		{plain, "[2001:db8::9]:443", ""},
		{plain, "127.0.0.1:9000", "ltc project allow shop host-network"},
		{plain, "127.9.9.9:9000", "host-network"},
		{plain, "[::1]:9000", "host-network"},
		{plain, "0.0.0.0:9000", "host-network"},
		{plain, "[::]:9000", "host-network"},
		{host, "127.0.0.1:9000", ""},
		{host, "[::1]:9000", ""},
		{host, "127.9.9.9:7443", "port of the cluster"},
		{host, "[::]:61005", "port of the cluster"},
		{closed, "127.0.0.1:9000", "ltc project egress"},
		{host, "169.254.169.254:80", "metadata"},
		{host, "[fd00:ec2::254]:80", "metadata"},
		{host, "[fe80::1%eth0]:80", "link-local"},
		{host, "224.0.0.1:80", "multicast"},
		{host, "255.255.255.255:80", "multicast"},
		{host, "10.200.0.5:5432", "private network"},
		{host, "192.168.1.2:7443", "port of the cluster"},
		{host, "192.168.1.2:61005", "port of the cluster"},
		{host, "[2001:db8::2%eth0]:7443", "port of the cluster"},
		{host, "192.168.1.2:5000", ""},
		{plain, "192.168.1.2:5000", "ltc project allow shop host-network"},
		{closed, "192.168.1.2:5000", "ltc project egress"},
		{closed, "203.0.113.1:443", "ltc project egress"},
		{web, "203.0.113.1:443", ""},
		{web, "203.0.113.1:80", "ltc project egress"},
		{web, "192.168.1.9:443", "ltc project egress"},
		{web, "[fd00::9]:443", "ltc project egress"},
	} {
		err := perimeter.Check(tt.project, "tcp", netip.MustParseAddrPort(tt.to))
		if (tt.want == "" && err != nil) || (tt.want != "" && (!errors.Is(err, app.ErrForbidden) || !strings.Contains(err.Error(), tt.want))) {
			t.Errorf("%+v to %s: got %v, want %q", tt.project, tt.to, err, tt.want)
		}
	}
}

// An IPv4 address gets the same answer however it is written.
func FuzzPerimeterSpellings(f *testing.F) {
	for _, ip := range []string{"127.0.0.1", "0.0.0.0", "169.254.169.254", "10.200.0.5", "192.168.1.2", "203.0.113.1"} {
		f.Add(netip.MustParseAddr(ip).AsSlice(), uint16(7443))
	}

	f.Fuzz(func(t *testing.T, bytes []byte, port uint16) {
		ip, _ := netip.AddrFromSlice(bytes)
		if !ip.Is4() {
			t.Skip()
		}

		allowed := func(ip netip.Addr) bool {
			return perimeter.Check(app.Project{Name: "shop"}, "tcp", netip.AddrPortFrom(ip, port)) == nil
		}
		for _, prefix := range []string{"::ffff:", "64:ff9b::"} {
			if other := netip.MustParseAddr(prefix + ip.String()); allowed(other) != allowed(ip) {
				t.Errorf("%v and %v get different answers", ip, other)
			}
		}
	})
}
