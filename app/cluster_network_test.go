package app_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"lattice/app"
	"lattice/app/wire"
)

func TestClusterNetwork(t *testing.T) {
	for _, r := range []string{"10.0.0.0/8", "10.192.0.0/11", "172.16.0.0/18"} {
		n := app.ClusterNetwork{Range: netip.MustParsePrefix(r)}
		if err := app.ValidateNetworkRange(n.Range); err != nil {
			t.Fatal(err)
		}

		var ids []string
		for i := range 20 {
			ids = append(ids, fmt.Sprint("cell", i))
		}

		n = n.WithCells(ids[:2])
		first := n.Cells["cell0"]
		n = n.WithCells(ids)
		if n.Cells["cell0"] != first || len(n.Cells) < 15 {
			t.Errorf("%s: %v, want the first cell to keep %v", r, n.Cells, first)
		}

		for a, c := range n.Cells {
			x := c.Subnet
			if !n.Range.Overlaps(x) || n.Addresses().Overlaps(x) {
				t.Errorf("%s: the subnet %v is outside the range or has addresses of apps", r, x)
			}
			for b, y := range n.Cells {
				if a != b && x.Overlaps(y.Subnet) {
					t.Errorf("%s: %s and %s share %v", r, a, b, x)
				}
			}
		}

		used := map[netip.Addr]bool{}
		taken := func(a netip.Addr) bool { return used[a] }
		web := n.AddressFor("web", taken)

		for i := range 1022 { // all of the smallest range
			a := n.AddressFor(fmt.Sprint("app", i), taken)
			if !n.Addresses().Contains(a) || used[a] {
				t.Fatalf("%s: address %v of app %d", r, a, i)
			}
			used[a] = true
		}

		if r == "172.16.0.0/18" && n.AddressFor("one too many", taken).IsValid() {
			t.Error("more addresses than the range has")
		}

		clear(used)
		if n.AddressFor("web", taken) != web {
			t.Error("an app that is created again gets another address")
		}
	}
}

func TestDefaultHost(t *testing.T) {
	long := "a23456789-123456789-123456789-123456789-123456789-123456789.shop"
	for full, want := range map[string]string{
		"web": "web", "web.shop": "web-shop", long: "a23456789-123456789-123456789-123456789-123456789-1234-a71bb05d",
	} {
		if got := (app.App{Name: full}).DefaultHost(0); got != want {
			t.Errorf("%s: got %s, want %s", full, got, want)
		}
		if name, project := app.SplitName(full); app.JoinName(name, project) != full {
			t.Errorf("%s is split into %s and %s", full, name, project)
		}
	}

	a := app.App{Name: "web.shop", AppStatus: app.AppStatus{HostLabel: "web-shop-1"}}
	if got := wire.NewRouteConfig((app.Status{App: a})).Status(nil).App.DefaultHost(80); got != "web-shop-1-80" {
		t.Errorf("routers use the host %s", got)
	}
}

func TestRoutedHosts(t *testing.T) {
	n := app.ClusterNetwork{Range: netip.MustParsePrefix("10.192.0.0/11")}
	var err error
	for _, domain := range []string{"shop.test", "example.com", "shop.test"} {
		if n, err = n.WithDomain(domain, true); err != nil {
			t.Fatal(err)
		}
	}

	r := wire.RouteConfig{Routes: []app.Route{
		{Host: "web"}, {Host: "example.com"}, {Host: "*.a.example.com"}, {Host: "myexample.com"}, {Host: "www.shop.test"}, {Host: "github.com"},
	}}
	if got, want := r.RoutedHosts(n.Domains), []string{"example.com", "*.a.example.com", "www.shop.test"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if n, err = n.WithDomain("shop.test", false); err != nil || !slices.Equal(n.Domains, []string{"example.com"}) {
		t.Errorf("after removing one: %v, %v", n.Domains, err)
	}
	if _, err = n.WithDomain("shop.test", false); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("removing it again: %v", err)
	}

	for _, bad := range []string{"com", "Example.com", "*.example.com", ""} {
		if _, err := n.WithDomain(bad, true); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}
