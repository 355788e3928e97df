package l4proxy

import (
	"net/netip"
	"strconv"
	"time"

	"lattice/app"
	"lattice/router"
)

// A connection describes a client's TCP connection or UDP session, for the statistics and the access log.
type connection struct {
	client    netip.AddrPort
	startedAt time.Time
	bytes     func() (received, sent uint64) // from and to the client so far; may be 0 once it is closed
	route     route
	stats     *routeStats  // nil: no route yet
	backend   *app.Backend // nil: not connected

	// Guarded by Proxy.mu.
	bytesReceived, bytesSent uint64 // see updateByteCounts
	failure                  string // why the connection failed; empty: it didn't
}

func newConnection(client netip.AddrPort, bytes func() (received, sent uint64)) connection {
	return connection{client: client, startedAt: time.Now(), bytes: bytes}
}

func (c *connection) updateByteCounts() {
	received, sent := c.bytes()
	c.bytesReceived = max(c.bytesReceived, received)
	c.bytesSent = max(c.bytesSent, sent)
}

// assignRoute sets the route of a connection. It returns false if the route was
// removed or the proxy is closing.
func (p *Proxy) assignRoute(c *connection, r route) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	stats := p.stats[r.key()]
	if stats == nil || p.closed {
		return false
	}

	c.route = r
	c.stats = stats
	stats.counts.Open++
	stats.counts.Total++
	if stats.conns == nil {
		stats.conns = map[*connection]bool{}
	}
	stats.conns[c] = true
	return true
}

// fail records why a connection failed.
func (p *Proxy) fail(c *connection, err error) {
	p.mu.Lock()
	c.failure = err.Error()
	p.mu.Unlock()
	p.cfg.Log.Debug("forwarding a connection failed", "app", c.route.appName, "port", c.route.Endpoint(), "err", err)
}

// endConnection counts and logs a connection that is closed, if it had a route.
func (p *Proxy) endConnection(c *connection) {
	stats := c.stats
	if stats == nil {
		return
	}

	p.mu.Lock()
	stats.counts.Open--
	stats.counts.Received += c.bytesReceived
	stats.counts.Sent += c.bytesSent
	delete(stats.conns, c)
	if c.failure != "" {
		stats.counts.Failed++
	}
	if stats.removed && stats.counts.Open == 0 {
		delete(p.stats, c.route.key())
	}
	p.mu.Unlock()
	p.cfg.OnConnectionClosed(c.accessEntry())
}

func (c *connection) accessEntry() *router.AccessEntry {
	protocol := c.route.Protocol.String()
	a := &router.AccessEntry{
		App:           c.route.appName,
		Index:         -1,
		Proto:         protocol,
		Method:        protocol,
		Host:          c.route.SNI,
		Target:        ":" + strconv.Itoa(c.route.ExternalPort),
		Client:        c.client.Addr().Unmap().String(),
		Time:          c.startedAt,
		Duration:      time.Since(c.startedAt),
		BytesReceived: int64(c.bytesReceived),
		BytesSent:     int64(c.bytesSent),
		Error:         c.failure,
	}

	if b := c.backend; b != nil {
		a.Index = b.Index
		a.Instance = b.Instance
		a.Addr = b.Addr
	}
	return a
}
