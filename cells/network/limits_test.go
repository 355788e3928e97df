//go:build linux

package network

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"lattice/test/tier"
)

func TestProjectsShareTheConnectionTable(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		const limit = 20
		newOutside(t)
		n := newNetwork(t, Config{})
		check(t, n.SetPrivateNetwork(t.Context(), privateNetwork()))
		greedy := []testContainer{newAppContainer(t, n, "a", "a.shop"), newAppContainer(t, n, "b", "b.shop")}
		other := newAppContainer(t, n, "other", "web.bank")

		entries := func() int {
			t.Helper()
			count, err := n.conntrack.value("count")
			check(t, err)
			return count
		}

		expect := func(want ...string) {
			t.Helper()
			if reached, err := n.limitConnections(limit); err != nil || !slices.Equal(reached, want) {
				t.Fatalf("the limit was reached by %v, %v; want %v", reached, err, want)
			}
		}

		// Many connections in a row are no reason to refuse any.
		for range 2 * limit {
			greedy[0].reaches(outsideIP+":80", "outside", hostIP)
		}
		expect()
		if got := entries(); got > limit {
			t.Errorf("%d entries are left of closed connections", got)
		}

		for i := range 4 * limit {
			addr := fmt.Sprintf("%s:%d", hostIP, 2000+i)
			hostListens(t, addr)
			_, err := greedy[i%2].ask("hold", "tcp "+addr)
			check(t, err)
		}

		expect("shop")
		if got := entries(); got > 2*limit {
			t.Errorf("the project has %d entries, with a limit of %d", got, limit)
		}

		greedy[1].refused(outsideIP + ":80")
		greedy[1].refused(hostIP + ":2000")
		other.reaches(outsideIP+":80", "outside", hostIP)
		hostReaches(t, greedy[0].direct(), "a", "10.128.1.1")
		expect() // it is reported once
		check(t, n.checkTable())

		_, err := n.limitConnections(1000 * limit)
		check(t, err)
		greedy[1].reaches(outsideIP+":80", "outside", hostIP)
		full := run(t, "nft list set ip "+n.table.Name+" full")
		if _, limit, err := n.LimitConnections(); err != nil || limit == 0 || strings.Contains(full, "elements") {
			t.Errorf("with the host's own limit: %d, %v", limit, err)
		}
	})
}

func TestFloodOfTheNameServerIsReported(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		check(t, n.SetPrivateNetwork(t.Context(), privateNetwork()))
		c := newAppContainer(t, n, "web", "web")

		// A busy machine couldn't reach the real rate.
		run(t, "nft add element ip "+n.table.Name+" questions '{ 1 limit rate over 1/hour burst 2 packets }'")
		hostListens(t, "169.254.1.1:53")
		c.cannotReach("169.254.1.1:53")

		got, err := n.RefusedConnections()
		if err != nil || len(got) != 1 || got[0].From != c.attachment.IP || got[0].To.String() != "169.254.1.1:53" {
			t.Errorf("got %v, %v; want the container", got, err)
		}
	})
}
