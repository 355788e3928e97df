//go:build linux

package network

import (
	"testing"

	"lattice/test/tier"
)

func TestClientWatchOutlastsTheContainer(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		newOutside(t)
		web := newAppContainer(t, n, "web", "web")

		for _, tt := range []struct{ network, port string }{{"", ":7"}, {"tcp4", ":7"}, {"udp4", ":7"}, {"tcp4", ":50051"}} {
			l, err := n.Reserve("db", "db", nil)
			check(t, err)
			end := n.WatchClients(l)
			db := newNode(t, "db", 0)
			check(t, n.Attach(t.Context(), l, db.pid))

			addr := l.IP.String() + tt.port
			web.refused(addr)
			_, err = db.ask("echo", tt.port)
			check(t, err)
			_, err = db.ask("dial", outsideIP+":80")
			check(t, err)

			hasClient := tt.network != ""
			if hasClient {
				_, err = web.ask("hold", tt.network+" "+addr)
				check(t, err)
				_, err = web.ask("use", tt.network+" "+addr)
			} else {
				err = probe(addr)
			}
			check(t, err)

			db.kill()
			check(t, n.Release(t.Context(), l.GUID))
			if got := end(); got != hasClient {
				t.Errorf("%+v: got %t", tt, got)
			}
		}

		if !n.WatchClients(web.attachment)() {
			t.Error("a watch that began too late rules out clients")
		}
	})
}
