package main

import (
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"lattice/app"
	"lattice/cells/netd/control"
)

// How many questions and connections may be open. One container can look up 200 names at once, each with
// a question for A and one for AAAA.
const (
	maxPerContainer = 450
	maxPerProject   = 600
	maxInTotal      = 2400 // beyond it, only projects with fewer than minPerProject get more
	minPerProject   = 16
)

// How many questions of a project are forwarded. Each takes an entry of the host's connection tracking table for
// 30 seconds, which doesn't count as a connection of the project.
const (
	forwardsPerSecond = 1000
	forwardsBurst     = 2000
)

// A quota limits the open questions and connections of each container and project, so that
// none can keep the name server from the others. The zero value is ready to use.
type quota struct {
	mu         sync.Mutex // guards what follows
	containers map[netip.Addr]int
	projects   map[string]int
	total      int
	forwards   map[string]*rate.Limiter // by project
	dropped    map[netip.Addr]uint64    // see control.Status
}

// An owner is whom a question or connection counts for.
type owner struct {
	container netip.Addr
	project   string // empty: not known
}

func (t *table) quotaOwner(from netip.Addr) owner {
	return owner{from, app.Client{Name: t.config.Containers[from]}.Project()}
}

func (q *quota) take(o owner) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	inProject := q.projects[o.project]
	if q.containers[o.container] >= maxPerContainer || inProject >= maxPerProject || (q.total >= maxInTotal && inProject >= minPerProject) {
		q.countDrop(o)
		return false
	}
	if q.containers == nil {
		q.containers = map[netip.Addr]int{}
		q.projects = map[string]int{}
	}

	q.containers[o.container]++
	q.projects[o.project]++
	q.total++
	return true
}

func (q *quota) release(o owner) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.total--
	q.containers[o.container]--
	if q.containers[o.container] == 0 {
		delete(q.containers, o.container)
	}

	q.projects[o.project]--
	if q.projects[o.project] == 0 {
		delete(q.projects, o.project)
	}
}

// mayForward counts a question that would be forwarded, and reports whether it is within the project's rate.
func (q *quota) mayForward(o owner, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.forwards == nil {
		q.forwards = map[string]*rate.Limiter{}
	}
	if q.forwards[o.project] == nil {
		q.forwards[o.project] = rate.NewLimiter(forwardsPerSecond, forwardsBurst)
	}
	if !q.forwards[o.project].AllowN(now, 1) {
		q.countDrop(o)
		return false
	}
	return true
}

// countDrop counts a question or connection that is beyond the quota. The caller holds q.mu.
func (q *quota) countDrop(o owner) {
	if q.dropped == nil {
		q.dropped = map[netip.Addr]uint64{}
	}
	q.dropped[o.container]++
}

// drops returns the counts of dropped questions, and forgets the counts of containers that c doesn't have.
func (q *quota) drops(c *control.Config) map[netip.Addr]uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.dropped, func(ip netip.Addr, _ uint64) bool { return c == nil || c.Containers[ip] == "" })
	return maps.Clone(q.dropped)
}

// A limitedListener closes connections beyond the quota at once.
type limitedListener struct {
	*net.TCPListener
	server *nameServer
}

func (l limitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.TCPListener.Accept()
		if err != nil {
			return nil, err
		}

		quota := &l.server.forwarder.quota
		who := l.server.table.Load().quotaOwner(remoteAddr(c.RemoteAddr()))
		if quota.take(who) {
			return &limitedConn{Conn: c, release: sync.OnceFunc(func() { quota.release(who) })}, nil
		}
		c.Close()
	}
}

type limitedConn struct {
	net.Conn
	release func()
}

func (c *limitedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
