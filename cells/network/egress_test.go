//go:build linux

package network

import (
	"net/netip"
	"reflect"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

func egress(t testing.TB, rules ...string) app.Egress {
	t.Helper()
	e := app.Egress{LogRefused: true}
	for _, text := range rules {
		r, err := app.ParseEgressRule(text)
		check(t, err)
		e.Allow = append(e.Allow, r)
	}
	return e
}

func TestEgress(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		outside := newOutside(t)
		for _, addr := range []string{":7443", ":81"} {
			outside.listen(addr)
		}

		_, err := outside.ask("echo", ":7")
		check(t, err)
		hostListens(t, ":80")
		n := newNetwork(t, Config{})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web := newAppContainer(t, n, "web", "web")
		db := newAppContainer(t, n, "db", "db.shop")
		job := newAppContainer(t, n, "job", "job.shop")
		shopDB := service("db.shop", 2, db)
		p.Services = []cells.Service{shopDB}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		job.holds("tcp", outsideIP+":7", "outside")
		web.holds("tcp", outsideIP+":7", "outside")

		p.Egress = map[string]app.Egress{"shop": egress(t, outsideIP+":80,7443/tcp", "10.0.0.0/8/icmp"), "other": egress(t)}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		check(t, n.checkTable())
		run(t, "nft list ruleset")

		late := newAppContainer(t, n, "late", "late.shop")
		for _, c := range []testContainer{job, late} {
			c.reaches(outsideIP+":80", "outside", hostIP)
			c.reaches(at(shopDB), "db", c.attachment.IP.String())
			for _, addr := range []string{outsideIP + ":81", outsideIP + ":7443", hostIP + ":80", "169.254.1.1:80", "169.254.169.254:80"} {
				c.refused(addr)
			}
		}

		job.lost("tcp", outsideIP+":7")
		web.stillHolds("tcp", outsideIP+":7", "outside")
		web.reaches(outsideIP+":81", "outside", hostIP)
		web.reaches(hostIP+":80", "host", web.attachment.IP.String())

		all, err := n.RefusedConnections()
		check(t, err)
		got := map[cells.RefusedConnection]bool{}
		for _, c := range all {
			got[c] = true
		}

		want := map[cells.RefusedConnection]bool{{From: job.attachment.IP, To: netip.MustParseAddrPort(outsideIP + ":7"), Protocol: "tcp"}: true}
		for _, c := range []testContainer{job, late} {
			for _, addr := range []string{outsideIP + ":81", hostIP + ":80", "169.254.1.1:80"} {
				want[cells.RefusedConnection{From: c.attachment.IP, To: netip.MustParseAddrPort(addr), Protocol: "tcp"}] = true
			}
		}

		if !reflect.DeepEqual(got, want) {
			t.Errorf("refused:\n got %v\nwant %v", got, want)
		}

		job.refused(outsideIP + ":81")
		if again, err := n.RefusedConnections(); err != nil || len(again) > 0 {
			t.Errorf("the same again: got %v, %v", again, err)
		}

		p.Egress = nil
		check(t, n.SetPrivateNetwork(t.Context(), p))
		job.reaches(outsideIP+":81", "outside", hostIP)
	})
}
