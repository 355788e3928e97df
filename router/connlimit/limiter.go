package connlimit

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/internal/ratelimit"
)

const (
	gracePeriod = 2 * time.Second // in which a new connection doesn't count as idle, leaving time for the first request
	sampleSize  = 64              // connections that are looked at to make room, so that a flood stays cheap
	siteBits    = 48              // the IPv6 prefix that one customer commonly gets
)

// A Limiter counts open connections, and is safe for concurrent use.
type Limiter struct {
	limits Limits

	mu      sync.Mutex // guards the fields below, and the fields of the slots
	all     []*Slot
	clients map[netip.Prefix][]*Slot // without proxies
	sites   map[netip.Prefix]int     // numbers of connections by siteOf, without proxies
	stats   Stats
}

// New returns a Limiter without connections.
func New(limits Limits) *Limiter {
	return &Limiter{limits: limits, clients: map[netip.Prefix][]*Slot{}, sites: map[netip.Prefix]int{}}
}

// Limits returns the limits that were passed to New.
func (l *Limiter) Limits() Limits { return l.limits }

// A Slot is a connection's place in a Limiter, and must be released.
type Slot struct {
	limiter *Limiter
	client  netip.Addr // zero: a proxy
	since   time.Time
	idle    atomic.Bool
	unused  atomic.Bool

	inAll, inClient int // the slot's indexes in the Limiter's lists
	removed         bool
	onEvict         func()
}

// Admit returns a slot for a new connection, or nil if the connection must be refused. client is the zero address for a
// trusted proxy, which only counts towards the total.
//
// At a limit, an idle connection makes room. If the router is full of connections in use, a site that has more than
// twice as many as the newcomer's site loses a connection, so that a few clients can't lock out all others.
func (l *Limiter) Admit(client netip.Addr) *Slot {
	s := &Slot{limiter: l, client: client.Unmap(), since: time.Now()}
	var evict func()

	l.mu.Lock()
	victim, ok := l.findRoom(s)
	if victim != nil {
		l.remove(victim)
		evict = victim.onEvict
	}
	if ok {
		l.add(s)
	}
	l.mu.Unlock()

	if evict != nil {
		evict()
	}
	if !ok {
		return nil
	}
	return s
}

// findRoom reports whether s is admitted, and which connection, if any, must be closed for that.
func (l *Limiter) findRoom(s *Slot) (victim *Slot, ok bool) {
	own := l.clients[ratelimit.Network(s.client)]
	clientFull := l.limits.PerClient > 0 && len(own) >= l.limits.PerClient
	routerFull := l.limits.Total > 0 && len(l.all) >= l.limits.Total
	if !clientFull && !routerFull {
		return nil, true
	}

	among := l.all
	if clientFull {
		among = own
	}
	idle, heaviest := l.candidates(among, s.since)
	if idle != nil {
		l.stats.Reclaimed++
		return idle, true
	}
	if clientFull {
		l.stats.AtClientLimit.record(s.client, s.since)
		return nil, false
	}

	l.stats.AtTotalLimit.record(heaviest.client, s.since)
	if l.weight(heaviest) > 2*(l.weight(s)+1) {
		return heaviest, true
	}
	return nil, false
}

// candidates returns, from a sample, the oldest idle connection or nil, and the newest connection of the site that has the most.
func (l *Limiter) candidates(among []*Slot, now time.Time) (idle, heaviest *Slot) {
	most := -1
	for i := range min(len(among), sampleSize) {
		s := among[i]
		if len(among) > sampleSize {
			s = among[rand.IntN(len(among))]
		}

		isIdle := s.idle.Load() && now.Sub(s.since) >= gracePeriod
		if isIdle && (idle == nil || s.since.Before(idle.since)) {
			idle = s
		}
		if weight := l.weight(s); weight > most || (weight == most && s.since.After(heaviest.since)) {
			heaviest = s
			most = weight
		}
	}

	return idle, heaviest
}

// weight returns how many connections the site of s has, or 0 for a proxy.
func (l *Limiter) weight(s *Slot) int { return l.sites[siteOf(s.client)] }

// siteOf returns the IPv4 address or the IPv6 network whose clients compete as one for a full router.
func siteOf(client netip.Addr) netip.Prefix {
	site, _ := client.Prefix(min(client.BitLen(), siteBits)) // the length is valid
	return site
}

func (l *Limiter) add(s *Slot) {
	s.inAll = len(l.all)
	l.all = append(l.all, s)
	if !s.client.IsValid() {
		return
	}

	key := ratelimit.Network(s.client)
	s.inClient = len(l.clients[key])
	l.clients[key] = append(l.clients[key], s)
	l.sites[siteOf(s.client)]++
}

func (l *Limiter) remove(s *Slot) {
	if s.removed {
		return
	}
	s.removed = true

	l.all[len(l.all)-1].inAll = s.inAll
	l.all = replaceWithLast(l.all, s.inAll)
	if !s.client.IsValid() {
		return
	}

	key := ratelimit.Network(s.client)
	own := l.clients[key]
	own[len(own)-1].inClient = s.inClient
	l.clients[key] = replaceWithLast(own, s.inClient)
	if len(own) == 1 {
		delete(l.clients, key)
	}

	site := siteOf(s.client)
	l.sites[site]--
	if l.sites[site] == 0 {
		delete(l.sites, site)
	}
}

// replaceWithLast removes list[i] in constant time.
func replaceWithLast(list []*Slot, i int) []*Slot {
	last := len(list) - 1
	list[i] = list[last]
	list[last] = nil
	return list[:last]
}

// Client returns the address that the slot was admitted for.
func (s *Slot) Client() netip.Addr { return s.client }

// SetIdle says whether the connection can be closed without cutting off a request. A new slot isn't idle.
func (s *Slot) SetIdle(idle bool) { s.idle.Store(idle) }

// SetUnused says whether the connection's first HTTP request has yet to arrive. A new slot doesn't expect one.
func (s *Slot) SetUnused(unused bool) { s.unused.Store(unused) }

// AwaitFirstRequests waits until each connection that is unused now has had a request, is closed, or has reached maxAge.
func (l *Limiter) AwaitFirstRequests(maxAge time.Duration) {
	isSettled := func(s *Slot) bool { return s.removed || !s.unused.Load() || time.Since(s.since) >= maxAge }

	l.mu.Lock()
	waiting := slices.DeleteFunc(slices.Clone(l.all), isSettled)
	l.mu.Unlock()

	for len(waiting) > 0 {
		time.Sleep(10 * time.Millisecond)
		l.mu.Lock()
		waiting = slices.DeleteFunc(waiting, isSettled)
		l.mu.Unlock()
	}
}

// OnEvict sets how the connection is closed on eviction; each new owner of the connection calls OnEvict. If the slot is
// already lost, OnEvict calls closeConn at once. closeConn may run in any goroutine, and must not block.
func (s *Slot) OnEvict(closeConn func()) {
	s.limiter.mu.Lock()
	s.onEvict = closeConn
	lost := s.removed
	s.limiter.mu.Unlock()

	if lost {
		closeConn()
	}
}

// Release frees the slot, and does nothing if s is nil, evicted or already released.
func (s *Slot) Release() {
	if s == nil {
		return
	}
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.limiter.remove(s)
}
