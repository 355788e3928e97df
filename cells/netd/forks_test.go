package main

import (
	"net/netip"
	"testing"

	"lattice/app"
)

func TestNameServersOfForks(t *testing.T) {
	const outside, ownApp = "192.0.2.53", "10.210.200.1"
	web := netip.MustParseAddr("10.210.1.6")

	for _, tt := range []struct {
		role          app.ForkRole
		allow, server string // no server: the host's
		want          bool
	}{
		{app.ForkWorkload, "", "", false},
		{app.ForkWorkload, "", outside, false},
		{app.ForkWorkload, "", ownApp, true},
		{app.ForkWorkload, "192.0.2.1", "", true},
		{app.ForkWorkload, "192.0.2.1", outside, false},
		{app.ForkWorkload, outside, outside, true},
		{app.ForkBuild, "any", "", true},
		{app.ForkBuild, "any", ownApp, false},
	} {
		c := twoProjects()
		c.Forks = map[netip.Addr]app.ForkRole{web: tt.role}
		if tt.allow != "" {
			c.Egress = map[string]app.Egress{tt.role.EgressKey(app.DefaultProject): {Allow: []app.EgressRule{{To: tt.allow}}}}
		}
		if tt.server != "" {
			c.Servers = map[netip.Addr][]string{web: {tt.server}}
		}

		servers, chosen := (&table{config: &c}).ownServers(web)
		if got := !chosen || len(servers) > 0; got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
