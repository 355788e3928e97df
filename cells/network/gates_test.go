//go:build linux

package network

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

func TestGates(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		outside := newOutside(t)
		n := newNetwork(t, Config{})
		db := newAppContainer(t, n, "db", "db")
		web := newAppContainer(t, n, "web", "web")
		all := []netip.Addr{db.attachment.IP, web.attachment.IP, {}}
		echo := db.attachment.IP.String() + ":7"
		set := func(d time.Duration) {
			check(t, n.SetGates(map[netip.Addr]time.Time{db.attachment.IP: time.Now().Add(d)}))
		}
		if left, err := n.Gates(all); left != nil || err != nil {
			t.Fatalf("gates at first: %v, %v", left, err)
		}

		set(time.Hour)
		web.holds("tcp4", echo, "db")
		outside.reaches(db.at(hostIP), "db", outsideIP)
		check(t, n.rewriteTable())
		if left, err := n.Gates(all); len(left) != 1 || left[db.attachment.IP] < 50*time.Minute || left[db.attachment.IP] > time.Hour {
			t.Errorf("gates: %v, %v", left, err)
		}

		set(200 * time.Millisecond) // from here on, only the kernel acts
		time.Sleep(400 * time.Millisecond)
		answer := make(chan string)
		go func() {
			out, _ := web.ask("use", "tcp4 "+echo)
			answer <- out
		}()

		outside.cannotReach(db.at(hostIP))
		db.cannotReach(outsideIP + ":80")
		db.cannotReach(web.direct())
		if out, err := dial(db.direct(), 500*time.Millisecond); err == nil {
			t.Errorf("the host reaches it: %s", out)
		}

		outside.reaches(web.at(hostIP), "web", outsideIP)
		select {
		case out := <-answer:
			t.Fatalf("an open connection goes on: %q", out)
		default:
		}

		if left, err := n.Gates(all); len(left) != 1 || left[db.attachment.IP] != 0 {
			t.Errorf("closed gates: %v, %v", left, err)
		}

		set(time.Hour)
		if out := <-answer; out != "db" {
			t.Errorf("the open connection, after a renewal: %q", out)
		}

		for _, damage := range []string{"flush table ip " + n.gateTable().Name, "flush ruleset"} {
			run(t, "nft "+damage)
			set(time.Millisecond) // which the kernel might round to "forever"
			web.cannotReach(db.direct())
		}
		check(t, n.SetGates(nil))
		web.reaches(db.direct(), "db", web.attachment.IP.String())
		if tables := run(t, "nft list tables"); strings.Contains(tables, "gates") {
			t.Errorf("tables without gates: %s", tables)
		}
	})
}
