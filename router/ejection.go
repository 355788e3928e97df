package router

import "time"

// An instance is ejected (outlier detection) when a connection fails: the load balancer then skips the instance for
// baseEjectionTime, and for twice as long after each further failure, up to maxEjectionTime. After that, a single
// request probes whether the instance is back.
const (
	baseEjectionTime = 500 * time.Millisecond
	maxEjectionTime  = 5 * time.Second
)

// available reports whether u is not ejected.
func (u *Upstream) available(now time.Duration) bool {
	until := u.ejectedUntil.Load()
	return until == 0 || int64(now) >= until
}

// connectFailed ejects u. It reports whether u was available until now, and whether to
// call OnUnreachable, at most once per maxEjectionTime.
func (u *Upstream) connectFailed(now time.Duration) (ejected, report bool) {
	failures := u.connectFailures.Load()
	last := time.Duration(u.lastFailureAt.Load())
	if (failures == 0 || now >= last+ejectionTime(failures)) && u.connectFailures.CompareAndSwap(failures, failures+1) {
		u.lastFailureAt.Store(int64(now)) // many requests that fail at once count as one failure
		failures++
	}
	ejected = u.ejectedUntil.Swap(int64(now+ejectionTime(max(1, failures)))) == 0
	reported := u.reportedAt.Load()
	return ejected, (reported == 0 || int64(now) >= reported+int64(maxEjectionTime)) && u.reportedAt.CompareAndSwap(reported, int64(now))
}

// ejectionTime returns how long an instance is ejected after that many consecutive
// failures, at least 1.
func ejectionTime(failures int64) time.Duration {
	return min(maxEjectionTime, baseEjectionTime<<min(failures-1, 10))
}

// startProbe must be called when a request is assigned to u. If u was ejected
// until now, the ejection is extended for as long as connecting may take, so
// that only this request finds out whether u is back and others don't wait with
// it.
func (u *Upstream) startProbe(now time.Duration) {
	if until := u.ejectedUntil.Load(); until != 0 && int64(now) >= until {
		u.ejectedUntil.CompareAndSwap(until, int64(now+DialTimeout))
	}
}

// connectSucceeded ends the ejection of u.
func (u *Upstream) connectSucceeded() {
	if u.ejectedUntil.Load() != 0 {
		u.connectFailures.Store(0)
		u.ejectedUntil.Store(0)
	}
}
