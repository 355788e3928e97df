// Package ratelimit limits each client's rate (Limiter), concurrent work (Slots) and connections (ConnLimiter).
package ratelimit

import (
	"net/netip"
	"sync"
	"time"
)

// MaxKeys limits the memory of a Limiter.
const MaxKeys = 50_000

// A Limiter is a token bucket for each key, which allows Burst attempts at once, and then another attempt per interval
// Every. Beyond MaxKeys keys, the keys with the fewest recent attempts are forgotten, based on a small sample. A
// Limiter is safe for concurrent use.
type Limiter[K comparable] struct {
	Burst int
	Every time.Duration

	mu     sync.Mutex      // guards fullAt
	fullAt map[K]time.Time // when each bucket is full again, as in the generic cell rate algorithm
}

// Take counts an attempt and returns 0, or returns how long to wait until an attempt is allowed.
func (l *Limiter[K]) Take(key K, now time.Time) (wait time.Duration) {
	return l.TakeAtRate(key, now, l.Burst, l.Every)
}

// TakeAtRate is Take for keys that have different limits. burst times every must be less than 200 years.
func (l *Limiter[K]) TakeAtRate(key K, now time.Time, burst int, every time.Duration) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	full, known := l.fullAt[key]
	used := every
	if known && full.After(now) {
		used += full.Sub(now)
	}
	if wait = used - time.Duration(burst)*every; wait > 0 {
		return wait
	}

	if l.fullAt == nil {
		l.fullAt = map[K]time.Time{}
	} else if !known && len(l.fullAt) >= MaxKeys {
		l.evict()
	}

	l.fullAt[key] = now.Add(used)
	return 0
}

// Return refunds an attempt.
func (l *Limiter[K]) Return(key K) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if full, known := l.fullAt[key]; known {
		l.fullAt[key] = full.Add(-l.Every)
	}
}

// Reset forgets all attempts of a key.
func (l *Limiter[K]) Reset(key K) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.fullAt, key)
}

// evict deletes the fullest of a few buckets.
func (l *Limiter[K]) evict() {
	const samples = 16
	var fullest K
	n := 0
	for key, full := range l.fullAt {
		if n == 0 || full.Before(l.fullAt[fullest]) {
			fullest = key
		}
		n++
		if n == samples {
			break
		}
	}
	delete(l.fullAt, fullest)
}

// Client returns the Network of a client with the given address and port.
func Client(addr string) netip.Prefix {
	ap, _ := netip.ParseAddrPort(addr) // all invalid addresses count as the same client
	return Network(ap.Addr())
}

// Network returns the key of a client: the IPv4 address, or the IPv6 /64, which usually belongs to a single host.
func Network(ip netip.Addr) netip.Prefix {
	ip = ip.Unmap()
	p, _ := ip.Prefix(min(ip.BitLen(), 64)) // the length is valid
	return p
}
