//go:build linux

package network

import (
	"strings"
	"testing"
	"time"

	"lattice/cells"
	"lattice/test/tier"
)

func TestClientsThatOnlyReadAreReset(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		client := newAppContainer(t, n, "client", "client")
		other := newAppContainer(t, n, "other", "db")

		for i, left := range [][]testContainer{nil, {other}} {
			name := []string{"last", "first"}[i]
			db := newAppContainer(t, n, name, "db")
			p.Services = []cells.Service{service("db", 1, db)}
			check(t, n.SetPrivateNetwork(t.Context(), p))

			addrs := []string{"10.191.0.1:7", db.attachment.IP.String() + ":7"}
			for _, addr := range addrs {
				client.holds("tcp", addr, name)
			}

			time.Sleep(300 * time.Millisecond)     // a delayed ACK would be reset, too
			check(t, n.Release(t.Context(), name)) // without a last word, as when its machine dies
			p.Services = []cells.Service{service("db", 1, left...)}
			check(t, n.SetPrivateNetwork(t.Context(), p))

			for _, addr := range addrs {
				if _, err := client.ask("read", "tcp "+addr); err == nil || !strings.Contains(err.Error(), "reset") {
					t.Errorf("reading from %s without the %s instance: got %v, want a reset", addr, name, err)
				}
			}
		}
	})
}
