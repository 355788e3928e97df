package ratelimit

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

// A parsed HTTP header can take many times its size in memory, so received bytes count, up to a point beyond which
// servers stop buffering.
const (
	bytesPerLoad = 4 << 10
	maxByteLoad  = 16
)

// A ConnLimiter limits the open connections of a server for each client. A connection belongs to the client's address
// until the server knows the user. With HTTP/2, each open request counts like another connection, and so do every 4 KiB
// that an anonymous client has sent for an unfinished request. A ConnLimiter is safe for concurrent use.
//
// Anonymous connections are closed to make room for new connections. So an anonymous client that holds connections open
// locks nobody out, not even clients that share the address.
type ConnLimiter struct {
	PerAddress int // anonymous connections of an address
	Anonymous  int // anonymous connections in total; beyond that, the busiest address loses a connection
	PerUser    int // further connections of a user are closed

	// Extra returns how many connections to allow in addition to PerAddress and Anonymous, for trusted clients that may
	// all connect at once. The function must return quickly. Nil allows no extra connections.
	Extra func() int

	mu        sync.Mutex       // guards what follows, and the connections' fields
	conns     map[string]*Conn // by connKey
	addresses map[netip.Prefix]*addressShare
	anonymous int // load of all addresses
	users     map[string]int
}

// An addressShare is the anonymous connections of an address.
type addressShare struct {
	conns []*Conn // oldest first
	load  int
}

// victim returns the connection to close: the connection with the highest load, preferring older connections. The
// oldest quarter is spared, because otherwise no handshake would ever finish while clients, such as the cells after a
// restart, connect faster than the server can keep up with.
func (s *addressShare) victim(active *Conn) *Conn {
	victim := s.conns[len(s.conns)/4]
	for _, c := range s.conns {
		if c.load > victim.load && c != active { // which may be about to name its user
			victim = c
		}
	}
	return victim
}

// A Conn is a connection that counts against the limits of a ConnLimiter until closed.
type Conn struct {
	net.Conn
	limiter *ConnLimiter
	key     string
	address netip.Prefix

	known atomic.Bool // no longer counts against the client's address

	user     string // empty: anonymous
	load     int    // 1, plus open HTTP/2 requests, plus the load of received bytes; 0 if closed or exempt
	received int    // bytes, while anonymous and since the end of the last request
}

// Add starts counting a new connection, and returns a wrapper to use in place of conn.
func (l *ConnLimiter) Add(conn net.Conn) *Conn {
	remote := conn.RemoteAddr().String()
	c := &Conn{Conn: conn, limiter: l, key: connKey(remote, conn.LocalAddr()), address: Client(remote), load: 1}
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.conns == nil {
		l.conns = map[string]*Conn{}
		l.addresses = map[netip.Prefix]*addressShare{}
		l.users = map[string]int{}
	}
	if l.addresses[c.address] == nil {
		l.addresses[c.address] = &addressShare{}
	}

	share := l.addresses[c.address]
	l.conns[c.key] = c
	share.conns = append(share.conns, c)
	l.count(c, 1)
	l.enforce(c)
	return c
}

// Listener returns a listener that calls Add for the connections of ln.
func (l *ConnLimiter) Listener(ln net.Listener) net.Listener { return listener{ln, l} }

// Handler wraps h for a server that uses Listener. The request contexts work with ConnFromContext.
func (l *ConnLimiter) Handler(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		l.mu.Lock()
		c := l.conns[connKey(r.RemoteAddr, r.Context().Value(http.LocalAddrContextKey))]
		l.mu.Unlock()
		if c == nil { // it has just been closed
			panic(http.ErrAbortHandler)
		}

		if r.ProtoMajor == 1 {
			defer c.countBytes(func(int) int { return 0 })
		}
		counted := r.ProtoMajor > 1 && c.addLoad(1)
		if counted {
			defer c.addLoad(-1)
		}

		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), contextKey{}, c)))
		if counted { // a response that the client doesn't read must go on counting
			_ = http.NewResponseController(w).Flush() // fails only if the client has gone
		}
	})
}

// ConnFromContext returns the connection of a request, or nil if the request didn't come through a Handler.
func ConnFromContext(ctx context.Context) *Conn {
	c, _ := ctx.Value(contextKey{}).(*Conn)
	return c
}

// SetUser counts c against a user, whose name must not be empty. If the user has too many connections, SetUser closes c
// and returns false. c may be nil.
func (c *Conn) SetUser(name string) (ok bool) {
	if c == nil {
		return true
	}

	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()

	load := c.load
	if load == 0 || c.user == name {
		return true
	}

	l.forget(c)
	load -= byteLoad(c.received)
	c.user = name
	c.load = load
	c.received = 0
	l.count(c, load)
	l.enforce(c)
	return c.load > 0
}

// Exempt lifts the limits from the connection of a trusted client. c may be nil.
func (c *Conn) Exempt() {
	if c == nil {
		return
	}
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.limiter.forget(c)
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.countBytes(func(before int) int { return before + n })
	return n, err
}

// countBytes changes c.received, if c is anonymous.
func (c *Conn) countBytes(change func(before int) int) {
	if c.known.Load() {
		return
	}

	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()

	if c.known.Load() {
		return
	}

	before := byteLoad(c.received)
	c.received = change(c.received)
	c.load += byteLoad(c.received) - before
	l.count(c, byteLoad(c.received)-before)
	l.enforce(c)
}

func byteLoad(received int) int { return min(received/bytesPerLoad, maxByteLoad) }

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	return c.limiter.close(c)
}

// addLoad counts n more requests, and reports whether c has limits.
func (c *Conn) addLoad(n int) bool {
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()

	if c.load == 0 {
		return false
	}

	c.load += n
	l.count(c, n)
	l.enforce(c)
	return true
}

// count adds n to the load of c's owner. Like the following methods, it needs l.mu.
func (l *ConnLimiter) count(c *Conn, n int) {
	if c.user == "" {
		l.addresses[c.address].load += n
		l.anonymous += n
	} else {
		l.users[c.user] += n
		if l.users[c.user] == 0 {
			delete(l.users, c.user)
		}
	}
}

// enforce closes connections until all limits hold again, after the load of c has grown.
func (l *ConnLimiter) enforce(c *Conn) {
	if c.user != "" {
		if l.users[c.user] > l.PerUser {
			l.close(c)
		}
		return
	}

	extra := 0
	if l.Extra != nil {
		extra = l.Extra()
	}

	for own := l.addresses[c.address]; own.load > l.PerAddress+extra; {
		l.close(own.victim(c))
	}

	for l.anonymous > l.Anonymous+extra {
		largest := &addressShare{}
		for _, share := range l.addresses {
			if share.load > largest.load {
				largest = share
			}
		}
		l.close(largest.victim(c))
	}
}

func (l *ConnLimiter) close(c *Conn) error {
	l.forget(c)
	if l.conns[c.key] == c {
		delete(l.conns, c.key)
	}
	return c.Conn.Close()
}

// forget stops counting c.
func (l *ConnLimiter) forget(c *Conn) {
	if c.load == 0 {
		return
	}

	c.known.Store(true)
	l.count(c, -c.load)
	c.load = 0
	if c.user != "" {
		return
	}

	share := l.addresses[c.address]
	share.conns = slices.DeleteFunc(share.conns, func(o *Conn) bool { return o == c })
	if len(share.conns) == 0 {
		delete(l.addresses, c.address)
	}
}

type contextKey struct{}

// connKey identifies a connection by its two addresses.
func connKey(remote string, local any) string { return fmt.Sprint(remote, " ", local) }

type listener struct {
	net.Listener
	limiter *ConnLimiter
}

func (ln listener) Accept() (net.Conn, error) {
	c, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return ln.limiter.Add(c), nil
}
