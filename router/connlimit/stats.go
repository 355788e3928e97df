package connlimit

import (
	"fmt"
	"net/netip"
	"time"

	"lattice/app"
)

// problemDuration is how long a limit is a problem after it has last dropped a connection.
const problemDuration = 5 * time.Minute

// Stats are the counters of a Limiter.
type Stats struct {
	Open      int
	Reclaimed uint64 // idle connections that were closed to make room

	AtClientLimit, AtTotalLimit Drops
}

// Drops are the connections that a limit has refused, or cut off while in use.
type Drops struct {
	Count       uint64
	since, last time.Time  // of the latest series
	client      netip.Addr // that had too many at last; zero: a proxy
}

func (d *Drops) record(client netip.Addr, now time.Time) {
	if !d.isRecent(now) {
		d.since = now
	}
	d.Count++
	d.last = now
	d.client = client
}

func (d *Drops) isRecent(now time.Time) bool { return now.Sub(d.last) < problemDuration }

// Stats returns the current counters.
func (l *Limiter) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	stats := l.stats
	stats.Open = len(l.all)
	return stats
}

// Problems returns the limits that have recently dropped connections.
func (l *Limiter) Problems(now time.Time) []app.Problem {
	var all []app.Problem
	stats := l.Stats()

	if d := stats.AtClientLimit; d.isRecent(now) {
		all = append(all, app.Problem{
			What:   "can't accept all connections of a client",
			Error:  fmt.Sprintf("%s has reached the router's limit of %d for one client", d.client, l.limits.PerClient),
			Since:  d.since.UTC(),
			Advice: "if that is your proxy, add it to --trusted-proxies; if many people share the address, raise --max-client-connections",
		})
	}

	if d := stats.AtTotalLimit; d.isRecent(now) {
		all = append(all, app.Problem{
			What:   "can't accept all connections",
			Error:  fmt.Sprintf("the router has reached its limit of %d", l.limits.Total),
			Since:  d.since.UTC(),
			Advice: "raise --max-connections if the machine has memory to spare, or add routers",
		})
	}
	return all
}
