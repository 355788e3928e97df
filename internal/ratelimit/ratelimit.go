// Package ratelimit limits what each client may do: how often (Limiter), how much at the same time
// (Slots), and with how many connections (ConnLimiter).
package ratelimit

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxKeys limits the memory of a Limiter.
const maxKeys = 10_000

// A Limiter allows Burst attempts per key at once, and then one per interval Every.
type Limiter[K comparable] struct {
	Burst int
	Every time.Duration

	mu      sync.Mutex // guards buckets
	buckets map[K]*rate.Limiter
}

// Take counts an attempt and returns 0, or returns how long to wait for the next one.
func (l *Limiter[K]) Take(key K, now time.Time) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buckets[key]
	if b == nil {
		l.makeRoom(now)
		b = rate.NewLimiter(rate.Every(l.Every), l.Burst)
		l.buckets[key] = b
	}
	r := b.ReserveN(now, 1)
	if wait = r.DelayFrom(now); wait > 0 {
		r.CancelAt(now)
	}
	return wait
}

// Return takes back one attempt.
func (l *Limiter[K]) Return(key K, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b := l.buckets[key]; b != nil {
		b.AllowN(now, -1)
	}
}

// Reset takes back all attempts.
func (l *Limiter[K]) Reset(key K) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.buckets, key)
}

// makeRoom deletes the keys without recent attempts if there are too many, and then all
// keys if there still are: so many attackers aren't stopped by limiting each.
func (l *Limiter[K]) makeRoom(now time.Time) {
	if len(l.buckets) >= maxKeys {
		maps.DeleteFunc(l.buckets, func(_ K, b *rate.Limiter) bool { return b.TokensAt(now) >= float64(l.Burst) })
	}
	if l.buckets == nil || len(l.buckets) >= maxKeys {
		l.buckets = map[K]*rate.Limiter{}
	}
}

// Client returns the key of a client with the given address and port: its IPv4 address, or
// the IPv6 /64, which usually belongs to a single host.
func Client(addr string) netip.Prefix {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return netip.Prefix{}
	}
	ip, bits := ap.Addr().Unmap().WithZone(""), 32
	if ip.Is6() {
		bits = 64
	}
	return netip.PrefixFrom(ip, bits).Masked()
}
