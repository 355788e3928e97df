package router

import (
	"cmp"
	"net/netip"
	"time"

	"lattice/app"
	"lattice/internal/ratelimit"
)

// century limits the time that a bucket takes to fill up, so that it can't overflow.
const century = 100 * 365 * 24 * time.Hour

// A rateLimit is a route's limit for all requests, or for each client's requests. Its address identifies the route's buckets.
type rateLimit struct {
	ratelimit.Limiter[struct{}] // only for all requests
}

// newRateLimit returns nil if there is no limit. A burst of 0 stands for the requests of one second.
func newRateLimit(rate string, burst int) *rateLimit {
	perSecond, _ := app.ParseRate(rate)
	if perSecond == 0 {
		return nil
	}
	l := &rateLimit{}
	l.Every = time.Duration(float64(time.Second) / perSecond)
	l.Burst = int(min(int64(cmp.Or(burst, max(1, int(perSecond)))), int64(century/l.Every)))
	return l
}

// take returns 0 if a request is allowed, and otherwise how long to wait. now is as from Router.Now.
func (l *rateLimit) take(now time.Duration) (wait time.Duration) {
	return l.Take(struct{}{}, time.Time{}.Add(now))
}

// clientBuckets limit the requests of each client to each route of a project. The zero value is ready to use.
type clientBuckets struct{ all ratelimit.Limiter[clientKey] }

type clientKey struct {
	limit  *rateLimit
	client netip.Prefix
}

// take is rateLimit.take for one client.
func (b *clientBuckets) take(now time.Duration, limit *rateLimit, client netip.Addr) (wait time.Duration) {
	return b.all.TakeAtRate(clientKey{limit, ratelimit.Network(client)}, time.Time{}.Add(now), limit.Burst, limit.Every)
}
