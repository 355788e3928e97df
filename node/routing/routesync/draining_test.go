package routesync

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/sockets"
)

func TestHowLongConnectionsHoldUpAnInstance(t *testing.T) {
	const s, draining = time.Second, 20 * time.Second
	for name, test := range map[string]struct {
		conn sockets.Connection
		want time.Duration // 0: not at all
	}{
		"idle in a pool":      {sockets.Connection{SinceSent: 5 * s, SinceReceived: 6 * s}, 0},
		"just used":           {sockets.Connection{SinceSent: 4 * s, SinceReceived: 5 * s}, app.StreamDrainTimeout},
		"used again":          {sockets.Connection{SinceSent: 2 * s, SinceReceived: s, Unanswered: true}, app.StreamDrainTimeout},
		"slow request":        {sockets.Connection{SinceSent: 90 * s, SinceReceived: 60 * s, Unanswered: true}, app.TransferDrainTimeout},
		"came in late":        {sockets.Connection{SinceSent: 19 * s, SinceReceived: 19 * s, Unanswered: true}, app.TransferDrainTimeout},
		"upload":              {sockets.Connection{SinceSent: 60 * s, Unanswered: true}, app.TransferDrainTimeout},
		"download":            {sockets.Connection{SinceReceived: 60 * s}, app.TransferDrainTimeout},
		"download that waits": {sockets.Connection{SinceSent: 30 * s, SinceReceived: 60 * s, Sending: true}, app.TransferDrainTimeout},
	} {
		open := classify(test.conn, draining)
		got := time.Duration(0)
		if open.Total() > 0 {
			got = app.Scale{}.DrainLimit(open, false)
		}
		if got != test.want {
			t.Errorf("%s: counts as %q for %v, want %v", name, open, got, test.want)
		}
	}
}

func TestDropsAreReportedOnce(t *testing.T) {
	var r dropReporter
	ip := netip.MustParseAddr("10.1.0.2")
	start := time.Now()
	var got []uint64
	for _, status := range []struct{ second, count uint64 }{{0, 7}, {3, 7}, {6, 10}, {9, 20}, {18, 25}, {30, 25}, {33, 2}} {
		got = append(got, r.next(map[netip.Addr]uint64{ip: status.count}, start.Add(time.Duration(status.second)*time.Second))[ip])
	}

	if want := "[0 0 3 0 15 0 2]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
