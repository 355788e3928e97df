//go:build linux

package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/tier"
)

func prefixOf(s string) netip.Prefix { return netip.MustParsePrefix(s) }

func TestNumberPoolReusesTheOldestFirst(t *testing.T) {
	p := newNumberPool(4)
	p.reserve(1)
	var got []int
	take := func() {
		if i, ok := p.allocate(); ok {
			got = append(got, i)
		} else {
			got = append(got, -1)
		}
	}

	take() // 0
	p.release(0)
	p.release(1) // reserved, but not reached yet: it comes when its turn comes
	p.release(1)
	for range 5 {
		take()
	}

	p.release(3)
	p.release(1)
	take()
	take()
	if want := "[0 1 2 3 0 -1 3 1]"; fmt.Sprint(got) != want {
		t.Errorf("took %v, want %s", got, want)
	}

	for _, i := range []int{-1, 4, 0} {
		if p.reserve(i) {
			t.Errorf("reserved %d", i)
		}
	}
}

func TestAddresses(t *testing.T) {
	for _, c := range []struct {
		subnet, gateway, first, last string
		capacity                     int
	}{
		{"172.30.0.0/16", "172.30.0.1", "172.30.0.2", "172.30.255.254", 65533},
		{"10.0.0.8/29", "10.0.0.9", "10.0.0.10", "10.0.0.14", 5},
		{"10.16.7.0/24", "10.16.7.1", "10.16.7.2", "10.16.7.254", 253},
	} {
		p := prefixOf(c.subnet)
		got := fmt.Sprint(cellIP(p), containerIP(p, 0), containerIP(p, capacity(p)-1), capacity(p))
		if want := fmt.Sprint(c.gateway, " ", c.first, " ", c.last, " ", c.capacity); got != want {
			t.Errorf("%v: got %s, want %s", p, got, want)
		}
		if i := containerNumber(p, containerIP(p, 3)); i != 3 {
			t.Errorf("%v: address 3 has number %d", p, i)
		}
	}

	for _, a := range []string{"172.30.0.0", "172.30.0.1", "172.30.255.255"} {
		p := prefixOf("172.30.0.0/16")
		if i := containerNumber(p, netip.MustParseAddr(a)); i >= 0 && i < capacity(p) {
			t.Errorf("%s is container %d", a, i)
		}
	}
}

func TestOpenRefusesBadConfig(t *testing.T) {
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{Config{Name: "x", Dir: "d"}, "8 hexadecimal digits"},
		{Config{Name: testName}, "state directory"},
		{Config{Name: testName, Dir: "d", FirstPort: 65000}, "host ports 65000 to 64999"},
		{Config{Name: testName, Dir: "d", Subnet: prefixOf("fd00::/64")}, "subnet fd00::/64"},
		{Config{Name: testName, Dir: "d", Subnet: prefixOf("10.0.0.0/30")}, "subnet 10.0.0.0/30"},
	} {
		if _, err := Open(c.cfg); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.cfg, err, c.want)
		}
	}
}

func TestReserve(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{Subnet: prefixOf("10.9.8.0/29"), FirstPort: 7000, LastPort: 7005})
		busy, err := net.Listen("tcp4", "127.0.0.1:7001")
		check(t, err)
		defer busy.Close()

		a, err := n.Reserve("a", "app", []int{80, 81, 80})
		check(t, err)
		want := []app.PortMapping{{Container: 80, Host: 7000}, {Container: 81, Host: 7002}, {Container: 80, Host: 7003}}
		if a.IP.String() != "10.9.8.2" || !slices.Equal(a.Ports, want) {
			t.Errorf("got %v and %v", a.IP, a.Ports)
		}
		if _, err := n.Reserve("a", "app", nil); !errors.Is(err, app.ErrExists) {
			t.Errorf("second attachment for one container: %v", err)
		}
		if _, err := n.Reserve("b", "app", []int{80, 81, 82}); !errors.Is(err, app.ErrUnavailable) {
			t.Errorf("got more ports than there are: %v", err)
		}

		for _, guid := range []string{"c", "d", "e", "f"} {
			if _, err := n.Reserve(guid, "app", nil); err != nil {
				t.Errorf("%s: %v", guid, err)
			}
		}

		if _, err := n.Reserve("g", "app", nil); !errors.Is(err, app.ErrUnavailable) {
			t.Errorf("got more addresses than there are: %v", err)
		}

		check(t, n.Release(t.Context(), "a"))
		if g, err := n.Reserve("g", "app", []int{80}); err != nil || g.IP != a.IP || g.Ports[0].Host != 7004 {
			t.Errorf("after a release: %v, %v", g, err)
		}
	})
}
