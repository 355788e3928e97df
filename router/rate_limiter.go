package router

import (
	"net/netip"
	"sync"
	"time"

	"lattice/app"
)

// maxTrackedClients limits the memory of a project's clientBuckets. If there are more
// clients, those with the fewest recent requests are evicted, based on a small
// sample.
const maxTrackedClients = 50_000

// A tokenBucket limits the rate of requests.
type tokenBucket struct {
	used      float64       // tokens in use at updatedAt
	updatedAt time.Duration // since Balancer.startedAt
}

// acquire takes one token. If there is none left it returns how long to wait
// for the next.
func (b *tokenBucket) acquire(now time.Duration, rate, burst float64) (wait time.Duration) {
	b.used = max(0, b.used-(now-b.updatedAt).Seconds()*rate)
	b.updatedAt = now
	if b.used+1 > burst {
		return time.Duration((b.used + 1 - burst) / rate * float64(time.Second))
	}
	b.used++
	return 0
}

// A rateLimiter limits all requests of a route. A rate of 0 means no limit.
type rateLimiter struct {
	rate, burst float64     // requests per second, and at once
	mu          *sync.Mutex // guards bucket
	bucket      *tokenBucket
}

func newRateLimiter(rate string, burst int) rateLimiter {
	perSecond, _ := app.ParseRate(rate)
	l := rateLimiter{rate: perSecond, burst: float64(burst)}
	if burst == 0 {
		l.burst = max(1, perSecond)
	}
	if l.rate > 0 {
		l.mu, l.bucket = new(sync.Mutex), new(tokenBucket)
	}
	return l
}

// acquire returns 0 if the request is allowed, and otherwise how long to wait.
func (l *rateLimiter) acquire(now time.Duration) (wait time.Duration) {
	if l.rate == 0 {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bucket.acquire(now, l.rate, l.burst)
}

// A clientRate is a route's limit for each client. Its address identifies the route's buckets.
type clientRate struct{ rate, burst float64 }

// newClientRate returns nil if there is no limit.
func newClientRate(rate string, burst int) *clientRate {
	if l := newRateLimiter(rate, burst); l.rate > 0 {
		return &clientRate{l.rate, l.burst}
	}
	return nil
}

// clientBuckets limit the requests of each client to each route of a project. The zero value is ready to use.
type clientBuckets struct {
	mu      sync.Mutex // guards buckets
	buckets map[clientKey]*tokenBucket
}

type clientKey struct {
	limit  *clientRate
	client netip.Addr
}

// acquire returns 0 if the request is allowed, and otherwise how long to wait.
func (l *clientBuckets) acquire(now time.Duration, limit *clientRate, client netip.Addr) (wait time.Duration) {
	if client.Is6() { // a customer usually has a whole /64
		if p, err := client.Prefix(64); err == nil {
			client = p.Addr()
		}
	}
	key := clientKey{limit, client}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buckets[key]
	if b == nil {
		if l.buckets == nil {
			l.buckets = make(map[clientKey]*tokenBucket)
		} else if len(l.buckets) >= maxTrackedClients {
			l.evict(now)
		}
		b = &tokenBucket{updatedAt: now}
		l.buckets[key] = b
	}
	return b.acquire(now, limit.rate, limit.burst)
}

// evict makes room for another client. l.mu must be held.
func (l *clientBuckets) evict(now time.Duration) {
	const samples = 16
	var least clientKey
	lowest, n := 0.0, 0
	for key, b := range l.buckets {
		used := b.used - (now-b.updatedAt).Seconds()*key.limit.rate
		if used <= 0 {
			delete(l.buckets, key)
		} else if n == 0 || used < lowest {
			least, lowest = key, used
		}
		if n++; n == samples {
			break
		}
	}
	if len(l.buckets) >= maxTrackedClients {
		delete(l.buckets, least)
	}
}
