// Package memnet is a network in memory, for tests. Goroutines that wait for the network are durably blocked in the
// sense of testing/synctest, so virtual time passes. Traffic is delayed by seeded random amounts, and hosts can be cut
// off or blocked in one direction.
//
// As on a loopback interface, all hosts share an address space, and a host can listen at any address.
//
// Begin with New and Network.AddHost.
package memnet

import (
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

// A Network connects hosts. It is safe for concurrent use.
type Network struct {
	kernel   bool // see NewLoopback
	maxDelay time.Duration
	observer *Host

	delayMu   sync.Mutex // guards random and expedited
	expedited []netip.AddrPort
	random    *rand.Rand

	mu        sync.Mutex // guards the fields below, and the faults of all hosts
	hosts     map[netip.Addr]*Host
	listeners map[netip.AddrPort]*listener
	sockets   map[netip.AddrPort]*packetConn
	routes    map[net.Conn]route // of the connections that a fault can break
	pruneAt   int                // the size of routes at which closed connections are removed
	ports     int                // the number of ephemeral ports chosen so far
}

// A route is the direction in which a connection was opened. A nil host is unknown.
type route struct{ from, to *Host }

// New returns a network in which each write and packet between two hosts takes up to maxDelay. The seed chooses the
// delays. A network that is used in a synctest bubble must be created there.
func New(seed uint64, maxDelay time.Duration) *Network {
	n := &Network{
		maxDelay:  maxDelay,
		random:    rand.New(rand.NewPCG(seed, 0)),
		hosts:     map[netip.Addr]*Host{},
		listeners: map[netip.AddrPort]*listener{},
		sockets:   map[netip.AddrPort]*packetConn{},
		routes:    map[net.Conn]route{},
	}
	n.observer = n.AddHost(netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	return n
}

// NewLoopback returns a network with the same faults that uses the kernel's sockets, so that other processes can reach
// the hosts. All hosts must have loopback addresses. Such a network adds no delays, and doesn't work in virtual time.
func NewLoopback() *Network {
	n := New(0, 0)
	n.kernel = true
	return n
}

// A Host is a machine in a Network. It implements netstack.Stack.
type Host struct {
	net *Network
	ip  netip.Addr

	cut     bool
	blocked []*Host
}

// AddHost adds a host whose connections come from ip.
func (n *Network) AddHost(ip netip.Addr) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()

	h := &Host{net: n, ip: ip}
	n.hosts[ip] = h
	return h
}

// Observer returns the host for the test itself, at 127.0.0.1. Faults and delays don't apply to its traffic.
func (n *Network) Observer() *Host { return n.observer }

// SetCut disconnects or reconnects the host. A cut resets open connections, makes new connections fail with
// EHOSTUNREACH, and drops packets. The host still reaches itself.
func (h *Host) SetCut(cut bool) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()

	h.cut = cut
	h.net.resetBroken()
}

// IsCut reports whether the host is cut off.
func (h *Host) IsCut() bool {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.cut
}

// Block breaks the connections that h opens to others, as a firewall would. Their connections to h still work, and so
// do packets. Each call replaces the previous list.
func (h *Host) Block(others ...*Host) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()

	h.blocked = slices.Clone(others)
	h.net.resetBroken()
}

// CloseWhenCut closes c when the host is cut off, or now if already cut off. Use CloseWhenCut for connections that
// weren't opened by Dial.
func (h *Host) CloseWhenCut(c net.Conn) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()

	h.net.track(c, route{to: h})
}

// isLocal reports whether traffic on r is exempt from faults and delays.
func (n *Network) isLocal(r route) bool {
	return r.from == r.to || r.from == n.observer || r.to == n.observer
}

// isCut reports whether either end of r is cut off from the other. n.mu must be held.
func (n *Network) isCut(r route) bool {
	if n.isLocal(r) {
		return false
	}
	return (r.from != nil && r.from.cut) || (r.to != nil && r.to.cut)
}

// isBroken reports whether connections on r fail. n.mu must be held.
func (n *Network) isBroken(r route) bool {
	return n.isCut(r) || (r.from != nil && slices.Contains(r.from.blocked, r.to))
}

// track resets c when its route breaks, or now if it is broken. n.mu must be held.
func (n *Network) track(c net.Conn, r route) {
	if n.isBroken(r) {
		reset(c)
		return
	}
	if n.isLocal(r) {
		return
	}

	n.routes[c] = r
	if len(n.routes) > n.pruneAt {
		maps.DeleteFunc(n.routes, func(c net.Conn, _ route) bool { return isClosed(c) })
		n.pruneAt = 2 * len(n.routes)
	}
}

// resetBroken resets the connections whose route is broken. n.mu must be held.
func (n *Network) resetBroken() {
	for c, r := range n.routes {
		if n.isBroken(r) {
			reset(c)
			delete(n.routes, c)
		}
	}
}

func reset(c net.Conn) {
	if inMemory, ok := c.(*conn); ok {
		inMemory.reset()
	} else {
		c.Close()
	}
}

func isClosed(c net.Conn) bool {
	switch c := c.(type) {
	case *conn:
		return c.in.isAbandoned() && c.out.isAbandoned()
	case syscall.Conn:
		raw, err := c.SyscallConn()
		return err != nil || raw.Control(func(uintptr) {}) != nil
	}
	return false
}

// Expedite turns delays off for connections to an address, including open connections. A child process stops the
// virtual clock, and so would wait forever for delayed data.
func (n *Network) Expedite(to netip.AddrPort) {
	n.delayMu.Lock()
	defer n.delayMu.Unlock()
	n.expedited = append(n.expedited, to)
}

// delay returns how long the next write or packet on r takes. Most delays are short, and a few come close to maxDelay.
func (n *Network) delay(r route, to netip.AddrPort) time.Duration {
	if n.isLocal(r) {
		return 0
	}

	n.delayMu.Lock()
	defer n.delayMu.Unlock()
	if slices.Contains(n.expedited, to) {
		return 0
	}
	return time.Duration(math.Pow(n.random.Float64(), 4) * float64(n.maxDelay))
}
