//go:build linux

package network

import (
	"context"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

func TestProxiesServeHostPortsWhileForwardingIsBlocked(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		outside := newOutside(t)
		n := newNetwork(t, Config{})
		a := newContainer(t, n, "a", 0)
		gw := cellIP(n.subnet).String()

		run(t, "iptables -P FORWARD DROP")
		check(t, n.SetForwardBlocked(true))
		b := newContainer(t, n, "b", 0)
		for _, c := range []testContainer{a, b} {
			outside.reaches(c.at(hostIP), c.name, gw)
		}
		for deadline := time.Now().Add(time.Minute); proxied(n) != 0; time.Sleep(5 * time.Millisecond) { // they close after their clients
			if time.Now().After(deadline) {
				t.Fatalf("%d connections are left in proxies", proxied(n))
			}
		}
		check(t, n.Release(t.Context(), "b"))
		outside.cannotReach(b.at(hostIP))

		run(t, "iptables -P FORWARD ACCEPT")
		check(t, n.SetForwardBlocked(false))
		outside.reaches(a.at(hostIP), "a", outsideIP)
	})
}

// proxied returns the number of connections through the proxies.
func proxied(n *Network) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	sum := 0
	for _, h := range n.allocations {
		for _, p := range h.proxies {
			sum += len(p.slots)
		}
	}
	return sum
}

func TestTableComesBackAfterAFlush(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web := newAppContainer(t, n, "web", "web")
		db := newAppContainer(t, n, "db", "db")
		other := newAppContainer(t, n, "other", "web.shop")
		p.Services = append(p.Services, service("db", 1, db))
		check(t, n.SetPrivateNetwork(t.Context(), p))
		rules := func() int { return strings.Count(run(t, "nft -a list ruleset"), "# handle") }
		want := rules()

		restored := func(damage string) {
			t.Helper()
			for end := time.Now().Add(time.Minute); rules() != want; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("the table is not back after %s", damage)
				}
			}
			web.reaches(at(p.Services[0]), "db", web.attachment.IP.String())
			other.refused(db.direct())
		}

		// Another project gets in while the table is gone, and another firewall keeps track of the connection.
		run(t, "nft flush ruleset; nft 'add table ip t; add chain ip t c { type filter hook forward priority 0; }; add rule ip t c ct state new'")
		intruder := "tcp " + db.attachment.IP.String() + ":7"
		for _, op := range []string{"hold", "use"} {
			_, err := other.ask(op, intruder)
			check(t, err)
		}

		want += 3
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- n.KeepTable(ctx) }()
		restored("a flush before the start")
		check(t, n.Repair(ctx)) // waits for the repair that is under way
		if answer, err := other.ask("try-use", intruder); err == nil {
			t.Errorf("a connection from another project still works: %q", answer)
		}

		want -= 3
		for _, damage := range []string{"flush ruleset", "flush table ip " + n.table.Name, "flush chain ip " + n.table.Name + " boundaries"} {
			run(t, "nft "+damage)
			restored(damage)
		}
		stop()
		check(t, <-done)
	})
}

func TestWatchRulesTellsOurChangesFromOthers(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		ctx, stop := context.WithCancel(t.Context())
		ports := make(chan uint32, 10)
		done := make(chan struct{})
		go func() {
			defer close(done)
			WatchRules(ctx, n.log, func(_ string, port uint32) { ports <- port })
		}()
		defer func() { stop(); <-done }()

		<-ports // it listens
		check(t, n.rewriteTable())
		if port := <-ports; port == 0 || port != n.nftPort.Load() {
			t.Errorf("our change came from port %d, but we have %d", port, n.nftPort.Load())
		}

		run(t, "nft flush ruleset")
		if port := <-ports; port == n.nftPort.Load() {
			t.Errorf("the change of nft came from our port %d", port)
		}
	})
}

func TestCheckConnections(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		check(t, n.SetPrivateNetwork(t.Context(), privateNetwork()))
		a := newAppContainer(t, n, "a", "a")
		check(t, echo("names", "169.254.1.1:53"))
		links := run(t, "ip -o link | wc -l")

		expect := func(want app.ConnectionCheck, others map[string]netip.Prefix) {
			t.Helper()
			check(t, n.CheckConnections(t.Context(), func(try func(map[string]netip.Prefix) app.ConnectionCheck) error {
				check(t, n.Repair(t.Context()))
				a.refused("10.128.1.255:8080")
				if got := try(others); !reflect.DeepEqual(got, want) {
					t.Errorf("got %+v, want %+v", got, want)
				}
				return nil
			}))
		}

		expect(app.ConnectionCheck{}, nil)
		expect(app.ConnectionCheck{Unreached: []string{"far"}}, map[string]netip.Prefix{"far": prefixOf("10.128.2.0/24")})
		run(t, "iptables -A FORWARD -p tcp -j REJECT --reject-with tcp-reset")
		expect(app.ConnectionCheck{LocalFails: true}, nil)
		run(t, "iptables -F && iptables -A INPUT -p udp -j REJECT && iptables -A OUTPUT -o lat-+ -p tcp --syn -j REJECT --reject-with tcp-reset")
		expect(app.ConnectionCheck{NamesFail: true, FromHostFails: true}, nil)
		if now := run(t, "ip -o link | wc -l"); now != links {
			t.Errorf("%s interfaces before, %s after", links, now)
		}
	})
}
