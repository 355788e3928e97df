package l4proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/ratelimit"
	"lattice/router"
	"lattice/router/connlimit"
)

// The timeouts match the kernel's connection tracking, so that a route forgets a
// client no sooner than a home router does.
const (
	udpIdleTimeout      = 2 * time.Minute
	udpShortIdleTimeout = 30 * time.Second // if the client only sent within the first udpShortTime
	udpShortTime        = 2 * time.Second

	maxPacketBytes = 64 << 10
)

// clientHashPolicy is the policy of all UDP routes.
var clientHashPolicy = router.BalancePolicy{Algorithm: app.HashBalance, MaxRetries: -1, RetryWindow: router.DefaultRetryWindow}

// A udpSocket receives the packets to a port at one address of this machine.
type udpSocket struct {
	conn     *net.UDPConn
	listener listenerKey
	port     int
	address  netip.Addr // zero: all of them, see socketRange
}

func (s *udpSocket) Close() error { return s.conn.Close() }

// A session forwards the packets of a client's port to an instance, and the answers back. A session stays with the same
// instance until that instance is gone.
type session struct {
	connection
	key        sessionKey
	limitedAs  netip.Prefix // the client, for limits; zero for a trusted proxy
	upstream   *net.UDPConn // a separate port for each session, which tells the answers apart
	assignment router.Assignment

	received, sent           atomic.Uint64 // bytes from and to the client
	lastPacket, lastReceived atomic.Int64  // time.Duration since startedAt: any packet, and one of the client
}

type sessionKey struct {
	socket *udpSocket
	client netip.AddrPort
	local  netip.Addr // to which it sends
}

// udpSessions are the sessions of a Proxy. mu is locked before Proxy.mu.
type udpSessions struct {
	limits  connlimit.Limits
	evicted atomic.Uint64

	mu       sync.Mutex
	all      sessionSet
	byClient map[netip.Prefix]sessionSet // by session.limitedAs
}

type sessionSet map[sessionKey]*session

// EvictedSessions returns how many UDP sessions were ended to make room.
func (p *Proxy) EvictedSessions() uint64 { return p.sessions.evicted.Load() }

// receive forwards the packets of all clients until the socket is closed.
func (p *Proxy) receive(ctx context.Context, wg *sync.WaitGroup, socket *udpSocket) {
	packet := make([]byte, maxPacketBytes)
	for p.receiveOne(ctx, wg, socket, packet) {
	}
}

// receiveOne forwards a packet, using the buffer. It returns false if the socket is closed.
func (p *Proxy) receiveOne(ctx context.Context, wg *sync.WaitGroup, socket *udpSocket, packet []byte) bool {
	var control [64]byte
	n, controlSize, _, client, err := socket.conn.ReadMsgUDPAddrPort(packet, control[:])
	if err != nil {
		return p.pauseAfter(err, socket.conn.LocalAddr())
	}

	key := sessionKey{socket, client, socket.address}
	if !key.local.IsValid() {
		key.local = destinationOf(control[:controlSize])
		if key.local.Unmap().IsLinkLocalUnicast() { // see open
			return true
		}
	}

	for range 2 { // if the instance is gone, another instance gets the packet
		s := p.session(ctx, wg, key)
		if s == nil {
			break
		}

		err := s.forward(packet[:n])
		if err == nil {
			break
		}

		s.refused(err)
		p.sessions.end(s)
	}

	return true
}

// session returns the session of a client, starting a session if necessary. The result is nil if no instance can be
// reached.
func (p *Proxy) session(ctx context.Context, wg *sync.WaitGroup, key sessionKey) *session {
	p.sessions.mu.Lock()
	defer p.sessions.mu.Unlock()

	if s := p.sessions.all[key]; s != nil {
		return s
	}

	p.mu.Lock()
	var r route
	if l := p.listeners[key.socket.listener]; l != nil {
		r, _ = l.catchAll(key.local.Unmap())
	}
	p.mu.Unlock()

	s := &session{key: key, limitedAs: ratelimit.Network(p.cfg.LimitedClient(key.client.Addr()))}
	s.connection = newConnection(key.client, func() (received, sent uint64) { return s.received.Load(), s.sent.Load() })
	if !p.assignRoute(&s.connection, r) {
		return nil
	}

	s.assignment = p.NewAssignment(&clientHashPolicy, 0, key.client.String())
	if err := p.dialUDP(ctx, s); err != nil {
		p.fail(&s.connection, err)
		p.endConnection(&s.connection)
		return nil
	}

	p.sessions.add(s)
	wg.Go(func() { p.serveSession(s) })
	return s
}

// dialUDP opens the session's port to an instance.
func (p *Proxy) dialUDP(ctx context.Context, s *session) error {
	to := &s.assignment
	for ctx.Err() == nil && to.Pick(s.route.upstreams) {
		conn, err := p.dial(ctx, s.route, to.Backend, s.client, s.key.socket.port)
		if err == nil {
			s.upstream = conn.(*net.UDPConn)
			s.backend = to.Backend
			return nil
		}
		to.Failed(err)
	}

	to.Done()
	return noInstanceError(s.route, len(to.Tried))
}

// serveSession forwards answers to the client until the session ends.
func (p *Proxy) serveSession(s *session) {
	if err := s.forwardAnswers(); err != nil {
		s.refused(err)
		p.fail(&s.connection, err)
	}

	p.sessions.end(s)
	s.assignment.Done()
	p.mu.Lock()
	s.updateByteCounts()
	p.mu.Unlock()
	p.endConnection(&s.connection)
}

// refused ejects the session's instance, unless it may simply not use this port of a range.
func (s *session) refused(err error) {
	if s.route.Size() == 1 {
		s.assignment.Failed(err)
	}
}

// forward sends a packet of the client to the instance. An error means that the instance has refused an earlier packet.
// Otherwise the packet is sent or, as packets may be, lost.
func (s *session) forward(packet []byte) error {
	s.received.Add(uint64(len(packet)))
	now := int64(time.Since(s.startedAt))
	s.lastPacket.Store(now)
	s.lastReceived.Store(now)
	if _, err := s.upstream.Write(packet); errors.Is(err, unix.ECONNREFUSED) {
		return err
	}
	return nil
}

// packets has the buffers for answers. A session only takes one when an answer is there.
var packets = sync.Pool{New: func() any { return new([maxPacketBytes]byte) }}

// forwardAnswers returns nil when the session is idle or was closed, and otherwise why the
// instance can't be reached.
func (s *session) forwardAnswers() error {
	raw, err := s.upstream.SyscallConn()
	if err != nil {
		return err
	}

	var failed error
	var source []byte
	if !s.key.socket.address.IsValid() {
		source = packetInfo(s.key.local)
	}

	answer := func(fd uintptr) (done bool) {
		packet := packets.Get().(*[maxPacketBytes]byte)
		defer packets.Put(packet)

		n, err := unix.Read(int(fd), packet[:])
		switch {
		case errors.Is(err, unix.EAGAIN):
			return false
		case errors.Is(err, unix.EINTR):
		case err != nil:
			failed = err
		default:
			s.assignment.Connected()
			s.sent.Add(uint64(n))
			s.lastPacket.Store(int64(time.Since(s.startedAt)))
			_, _, _ = s.key.socket.conn.WriteMsgUDPAddrPort(packet[:n], source, s.key.client) // like any packet, it may get lost
		}

		return true
	}

	for {
		err := s.upstream.SetReadDeadline(s.deadline())
		for err == nil && failed == nil {
			err = raw.Read(answer)
		}
		if failed != nil || !errors.Is(err, os.ErrDeadlineExceeded) || time.Now().After(s.deadline()) {
			return failed
		}
	}
}

// deadline returns when the session ends unless there are more packets.
func (s *session) deadline() time.Time {
	idle := time.Duration(s.route.IdleTimeout)
	switch {
	case idle != 0:
	case time.Duration(s.lastReceived.Load()) < udpShortTime:
		idle = udpShortIdleTimeout
	default:
		idle = udpIdleTimeout
	}
	return s.startedAt.Add(time.Duration(s.lastPacket.Load()) + idle)
}

// add adds a session. At a limit, another session ends, chosen from the same client if that client has too many. The
// caller holds u.mu.
func (u *udpSessions) add(s *session) {
	own := u.byClient[s.limitedAs]
	switch {
	case s.limitedAs.IsValid() && u.limits.PerClient > 0 && len(own) >= u.limits.PerClient:
		u.evict(own)
	case u.limits.Total > 0 && len(u.all) >= u.limits.Total:
		u.evict(u.all)
	}

	if own == nil {
		own = sessionSet{}
	}
	own[s.key] = s
	u.byClient[s.limitedAs] = own
	u.all[s.key] = s
}

// end ends a session.
func (u *udpSessions) end(s *session) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.remove(s)
}

// remove is end for callers that hold u.mu.
func (u *udpSessions) remove(s *session) {
	if u.all[s.key] == s {
		delete(u.all, s.key)
		delete(u.byClient[s.limitedAs], s.key)
		if len(u.byClient[s.limitedAs]) == 0 {
			delete(u.byClient, s.limitedAs)
		}
	}
	s.upstream.Close()
}

// evict ends the session that has been idle the longest in a small random sample. The caller holds u.mu.
func (u *udpSessions) evict(among sessionSet) {
	var oldest *session
	n := 0
	for _, s := range among {
		if oldest == nil || s.deadline().Before(oldest.deadline()) {
			oldest = s
		}
		n++
		if n == 16 {
			break
		}
	}

	u.remove(oldest)
	u.evicted.Add(1)
}

// endStale ends the sessions of an app whose route has changed or whose instance is gone.
func (u *udpSessions) endStale(appName string, routes []route, instances []app.Instance) {
	u.mu.Lock()
	defer u.mu.Unlock()

	for _, s := range u.all {
		if s.route.appName != appName {
			continue
		}

		routed := slices.ContainsFunc(routes, func(r route) bool { return r.key() == s.route.key() && r.Port == s.route.Port })
		runs := slices.ContainsFunc(instances, func(in app.Instance) bool {
			return in.Started() && router.InstanceID(&in) == s.backend.Instance
		})
		if !routed || !runs {
			u.remove(s)
		}
	}
}

// endAll ends all sessions.
func (u *udpSessions) endAll() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.all {
		u.remove(s)
	}
}
