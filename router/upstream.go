package router

import (
	"net/http"
	"sync/atomic"
	"time"

	"lattice/app"
)

// An Upstream is the state of a single port of an instance: open requests, ejection and idle connections. An Upstream
// exists as long as a route uses the instance. Connections belong to an upstream, and so are never used for another
// instance with the same address. All times are durations since Balancer.startedAt.
type Upstream struct {
	backend *app.Backend
	addedAt time.Duration // for slow start
	refs    int           // number of routes; guarded by Balancer.mu

	Removed         atomic.Bool             // no longer in a route: connections are not kept
	inFlight        atomic.Int64            // open requests and tunnels
	kinds           [kindCount]atomic.Int32 // open requests by kind; the entry for OtherRequest isn't valid
	connectFailures atomic.Int64            // consecutive failures to connect
	lastFailureAt   atomic.Int64            // time.Duration
	ejectedUntil    atomic.Int64            // time.Duration; 0: not ejected
	reportedAt      atomic.Int64            // time.Duration, last call of OnUnreachable; 0: never

	appStats   *appStats                         // nil: it only has TCP and UDP routes
	Transports [3]atomic.Pointer[http.Transport] // of package httpproxy
}

// Status returns the current status of the instance.
func (u *Upstream) Status() app.BackendStatus {
	return app.BackendStatus{Backend: *u.backend, InFlight: int(u.inFlight.Load()), Ejected: u.ejectedUntil.Load() != 0}
}

// closeIdle closes all idle connections.
func (u *Upstream) closeIdle() {
	for i := range u.Transports {
		if t := u.Transports[i].Load(); t != nil {
			t.CloseIdleConnections()
		}
	}
}
