package router

import (
	"strings"

	"lattice/app"
)

// A RequestKind classifies an open request or connection, for callers that wait for requests to finish.
type RequestKind uint8

// Kinds of requests. A request begins as OtherRequest.
const (
	OtherRequest RequestKind = iota
	Upload                   // the client is still sending the body
	Download                 // the response has begun, but wasn't complete at once
	WebSocket                // or another tunnel
	EventStream
	Connection // of a TCP route
	kindCount
)

// openRequests returns the open requests of u. The counts aren't read atomically.
func (u *Upstream) openRequests() app.OpenRequests {
	of := func(k RequestKind) int { return int(u.kinds[k].Load()) }
	open := app.OpenRequests{
		Uploads:      of(Upload),
		Downloads:    of(Download),
		WebSockets:   of(WebSocket),
		EventStreams: of(EventStream),
		Connections:  of(Connection),
	}
	open.Requests = max(0, int(u.inFlight.Load())-open.Total())
	return open
}

// SetKind records the kind of the request, once known.
func (a *Assignment) SetKind(k RequestKind) {
	if k == a.kind || !a.counted {
		return
	}
	a.Upstream.kinds[a.kind].Add(-1)
	a.Upstream.kinds[k].Add(1)
	a.kind = k
}

// IsEventStream reports whether a response with this Content-Type has server-sent events.
func IsEventStream(contentType string) bool {
	const eventStream = "text/event-stream"
	return len(contentType) >= len(eventStream) && strings.EqualFold(contentType[:len(eventStream)], eventStream)
}
