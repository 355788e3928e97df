package app_test

import (
	"testing"
	"time"

	"lattice/app"
)

func TestDrainLimit(t *testing.T) {
	hour := app.Scale{DrainTimeout: app.Duration(time.Hour)}
	for _, c := range []struct {
		name     string
		scale    app.Scale
		open     app.OpenRequests
		handover bool
		want     time.Duration
		text     string
	}{
		{"nothing is known", app.Scale{}, app.OpenRequests{Unconfirmed: 1}, false, 30 * time.Second, ""},
		{"a router doesn't answer", hour, app.OpenRequests{Unconfirmed: 1}, false, 30 * time.Second, ""},
		{"an upload", app.Scale{}, app.OpenRequests{Uploads: 1}, false, 5 * time.Minute, "1 upload"},
		{"a download among streams", app.Scale{}, app.OpenRequests{Downloads: 1, WebSockets: 2, EventStreams: 1},
			false, 5 * time.Minute, "1 download, 2 WebSockets and 1 event stream"},
		{"streams only", app.Scale{}, app.OpenRequests{EventStreams: 2, Connections: 1},
			false, 30 * time.Second, "2 event streams and 1 TCP connection"},
		{"the successor waits", app.Scale{}, app.OpenRequests{Requests: 3}, true, 10 * time.Second, "3 requests"},
		{"as the user says", hour, app.OpenRequests{WebSockets: 1}, true, time.Hour, "1 WebSocket"},
	} {
		if got := c.scale.DrainLimit(c.open, c.handover); got != c.want || c.open.String() != c.text {
			t.Errorf("%s: got %v for %q, want %v for %q", c.name, got, c.open, c.want, c.text)
		}
	}
}
