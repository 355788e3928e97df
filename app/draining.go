package app

import (
	"fmt"
	"strings"
	"time"
)

// How long a draining instance may keep running to finish open requests, unless Scale.DrainTimeout says
// otherwise.
const (
	TransferDrainTimeout = 5 * time.Minute  // while requests, uploads or downloads are open
	StreamDrainTimeout   = 30 * time.Second // while only streams are open, which may never end
	HandoverDrainTimeout = 10 * time.Second // while the replacement is waiting for the same volume
	MaxDrainTimeout      = 24 * time.Hour
)

// OpenRequests are the open requests and connections of an instance. Each counts once.
type OpenRequests struct {
	Requests     int `json:"requests,omitempty"`      // requests that the app hasn't answered yet
	Uploads      int `json:"uploads,omitempty"`       // like Requests, but the client is still sending
	Downloads    int `json:"downloads,omitempty"`     // the response is still being sent
	WebSockets   int `json:"websockets,omitempty"`    // WebSocket connections and other tunnels
	EventStreams int `json:"event_streams,omitempty"` // server-sent events
	Connections  int `json:"connections,omitempty"`   // of TCP routes, and from other apps

	// Unconfirmed is the number of routers and cells that may still send new requests.
	Unconfirmed int `json:"unconfirmed,omitempty"`
}

// Add returns the sum of o and p.
func (o OpenRequests) Add(p OpenRequests) OpenRequests {
	o.Requests += p.Requests
	o.Uploads += p.Uploads
	o.Downloads += p.Downloads
	o.WebSockets += p.WebSockets
	o.EventStreams += p.EventStreams
	o.Connections += p.Connections
	o.Unconfirmed += p.Unconfirmed
	return o
}

// transfers returns the number of requests that end by themselves.
func (o OpenRequests) transfers() int { return o.Requests + o.Uploads + o.Downloads }

// Total returns the number of open requests and connections.
func (o OpenRequests) Total() int {
	return o.transfers() + o.WebSockets + o.EventStreams + o.Connections
}

// String returns text such as "1 upload and 2 WebSockets".
func (o OpenRequests) String() string {
	var parts []string
	for _, kind := range []struct {
		count int
		name  string
	}{
		{o.Uploads, "upload"}, {o.Downloads, "download"}, {o.Requests, "request"},
		{o.WebSockets, "WebSocket"}, {o.EventStreams, "event stream"}, {o.Connections, "TCP connection"},
	} {
		if kind.count > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", kind.count, kind.name))
		}
		if kind.count > 1 {
			parts[len(parts)-1] += "s"
		}
	}

	if last := len(parts) - 1; last > 0 {
		return strings.Join(parts[:last], ", ") + " and " + parts[last]
	}
	return strings.Join(parts, "")
}

// DrainLimit returns how long a draining instance may keep running to finish the open requests. handover means that the
// replacement can't start until this instance has stopped.
func (s Scale) DrainLimit(open OpenRequests, handover bool) time.Duration {
	switch {
	case s.DrainTimeout > 0 && open.Total() > 0:
		return time.Duration(s.DrainTimeout)
	case handover:
		return HandoverDrainTimeout
	case open.transfers() > 0:
		return TransferDrainTimeout
	}
	return StreamDrainTimeout
}
