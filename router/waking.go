package router

import (
	"net/http"
	"time"

	"lattice/app"
)

// An instance with Backend.StopsWhenIdle may be stopped. The cell then starts the instance, and answers no connection
// until the instance is healthy. So after each DialTimeout the router connects again. A single long attempt would be
// worse: the kernel sends the SYN again at ever longer intervals, and gives up as net.ipv4.tcp_syn_retries says.

// wakeTimeout is how long after its arrival a request or connection may wait for such an instance.
const wakeTimeout = app.DefaultStartTimeout

// StillWaking reports whether err only means that the instance hasn't started yet. If so, the caller tries the same
// instance again, and doesn't call Failed.
func (a *Assignment) StillWaking(err error) bool {
	if !a.Backend.StopsWhenIdle || !isDialError(err) || !IsTimeout(err) {
		return false
	}

	now := a.balancer.Now()
	if now-a.Arrived >= wakeTimeout {
		return false
	}

	a.waitedUntil = now
	a.Upstream.startProbe(now)
	return true
}

// LeftAsleep reports whether err is the failure to connect to an instance that may have been asleep, and is no longer
// in any route. Such a failure isn't the instance's fault, and doesn't count as an attempt.
func (a *Assignment) LeftAsleep(err error) bool {
	return a.Backend.StopsWhenIdle && isDialError(err) && a.Upstream.Removed.Load()
}

// Age returns the time that counts for the timeouts and the retry window of a route, which begin when the instance is
// awake.
func (a *Assignment) Age(now time.Duration) time.Duration { return now - max(a.Arrived, a.waitedUntil) }

// StartOver is like LeftAsleep. If the result is true, the request has no instance, and the caller routes the request
// from scratch.
func (req *Request) StartOver(err error) bool {
	if !req.LeftAsleep(err) || req.Router.table.Load() == req.table { // Swap may be about to store the new table
		return false
	}
	req.Done()
	req.Tried = nil
	req.StopWaiting(req.Router.Now())
	return true
}

// StopWaiting must be called when the request has a connection to an instance that stops when idle.
func (req *Request) StopWaiting(now time.Duration) {
	req.waitedUntil = now
	req.Unhold()
}

// TooManyWaiting returns the response for a request that can't be held while the instance is StillWaking.
func TooManyWaiting() *ErrorResponse {
	return &ErrorResponse{
		Status:  http.StatusServiceUnavailable,
		Cause:   "no_endpoints",
		Message: "the app is waking up, and too many requests are waiting for it",
	}
}
