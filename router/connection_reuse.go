package router

import "time"

// A request that can't be sent twice, such as a POST, is lost if the instance closes the connection while the request
// arrives: nothing tells whether the instance has read the request. Many servers close connections without notice,
// after being idle for a while, or because the process has reached a request limit and is replaced. So such a request
// gets a new connection, until the app has answered so many requests without closing a connection that it most likely
// never does. From then on the request may also get a connection that was in use a moment ago.
const (
	steadyRequests   = 100_000                // more than servers let a process handle before recycling
	steadyFactor     = 10                     // times the most requests that were answered between two closed connections
	UnsafeReuseLimit = 250 * time.Millisecond // how long such a connection may have been idle; no server's idle timeout is this short
)

// ClosedWithoutNotice must be called when the instance has closed a keep-alive connection without notice.
func (u *Upstream) ClosedWithoutNotice() {
	if u.Removed.Load() { // it is stopping
		return
	}

	s := u.appStats
	now := s.requests()
	count := now - s.closedAt.Swap(now)
	for {
		most := s.mostBetweenCloses.Load()
		if count <= most || s.mostBetweenCloses.CompareAndSwap(most, count) {
			return
		}
	}
}

// KeepsConnections reports whether the app has never been seen to close a connection without
// notice, or not for a long time.
func (u *Upstream) KeepsConnections() bool {
	s := u.appStats
	return s.requests()-s.closedAt.Load() >= max(steadyRequests, steadyFactor*s.mostBetweenCloses.Load())
}
