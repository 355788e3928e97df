package router

import "time"

// An AccessEntry is an entry for the access log: a completed request, or a closed connection of a TCP or UDP route. The
// strings are only valid during the call of the function that receives the entry.
type AccessEntry struct {
	App      string // the app that has the route
	Index    int    // the instance's index, or -1 if there was no instance
	Instance string // Backend.Instance
	Addr     string // the instance's address

	Method, Host, Target, Proto          string
	Client                               string // IP address
	UserAgent, Referer, ForwardedFor, ID string // as sent by the client; ID as sent to the instance

	Time      time.Time // when the request arrived
	Duration  time.Duration
	Status    int   // 499: the client disconnected before the response
	BytesSent int64 // size of the response including the header; -1: unknown

	// Only for TCP and UDP routes. Their Proto is "TCP" or "UDP", Target is ":PORT" and Status is 0.
	BytesReceived int64  // from the client
	Error         string // why the connection failed; empty on success
}

// Finish must be called at the end of each request. Finish updates the statistics, and returns an entry for the access
// log to be completed, or nil if the request isn't logged.
func (req *Request) Finish() *AccessEntry {
	req.Done()
	req.Unhold()
	r := req.Router
	took := req.Router.Now() - req.Arrived
	if !req.Complete {
		r.counters.aborted.Add(1)
	}

	switch {
	case req.Backend != nil:
		req.Upstream.appStats.record(req.Status, took)
	case req.route != nil:
		if stats := r.statsOfApp(req.route.Apps[0]); stats != nil {
			stats.record(req.Status, took)
		}
	default:
		r.counters.unrouted.Add(1)
		return nil
	}

	if r.OnAccess == nil {
		return nil
	}

	a := &AccessEntry{Time: r.startedAt.Add(req.Arrived), Duration: took, Status: req.Status}
	if b := req.Backend; b != nil {
		a.App = b.App
		a.Index = b.Index
		a.Instance = b.Instance
		a.Addr = b.Addr
	} else {
		a.App = req.route.Apps[0]
		a.Index = -1
	}
	return a
}
