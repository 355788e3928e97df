package router

import (
	"sync/atomic"
	"time"
)

// While the only instance of an app is replaced, and the old instance has to stop before the new instance can start,
// requests wait instead of getting a 503.
const (
	HoldTimeout  = 30 * time.Second
	maxHeld      = 1000     // requests of one project
	maxHeldBytes = 16 << 20 // bytes of one project's requests
	heldProjects = 4        // all projects together may hold that many times as much
)

// heldRequests counts what waits.
type heldRequests struct{ requests, bytes atomic.Int64 }

// add counts requests of a size, and reports whether all that waits is within the limits of some projects.
func (h *heldRequests) add(requests int64, size int, projects int64) bool {
	count := h.requests.Add(requests)
	bytes := h.bytes.Add(requests * int64(size))
	return count <= projects*maxHeld && bytes <= projects*maxHeldBytes
}

// Hold reports whether the request may wait, or go on waiting, while size bytes are kept in memory. If so,
// Unhold or Finish must be called.
func (req *Request) Hold(size int) bool {
	if req.heldIn != nil || req.route == nil {
		return req.heldIn != nil
	}

	req.heldIn = req.route.budget
	req.heldSize = size
	inProject := req.heldIn.held.add(1, size, 1)
	inAll := req.Router.held.add(1, size, heldProjects)
	if !inProject || !inAll {
		req.Unhold()
	}
	return inProject && inAll
}

// Unhold is called when the request no longer waits, and does nothing if the request isn't held.
func (req *Request) Unhold() {
	if req.heldIn != nil {
		req.heldIn.held.add(-1, req.heldSize, 1)
		req.Router.held.add(-1, req.heldSize, heldProjects)
		req.heldIn = nil
	}
}

// HeldRequests returns the number of requests that wait.
func (r *Router) HeldRequests() int { return int(r.held.requests.Load()) }

// TableChanged returns a channel that is closed by the next Swap.
func (r *Router) TableChanged() <-chan struct{} { return r.changed.Changed() }
