package fakehost

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"strconv"
	"time"

	"lattice/app"
	"lattice/cells"
)

// An endpoint does the kernel's work for the address of a container: it accepts connections, also while the container
// is frozen, and passes them on to the process that listens. Host.mu guards an endpoint, and the methods expect that
// lock.
type endpoint struct {
	host       *Host
	attachment cells.Attachment
	sockets    map[int][]net.Listener // by the container's port
	servers    map[int]*listener      // likewise
	tap        *tap                   // nil: none is open
	held       bool
	hadClients bool
	waiting    map[int][]net.Conn // for the end of the hold, by port
}

// endpointOf returns the endpoint of a container, which it creates if necessary. The caller holds h.mu.
func (h *Host) endpointOf(guid string, l cells.Attachment) *endpoint {
	if h.endpoints[guid] == nil {
		h.endpoints[guid] = &endpoint{
			host:       h,
			attachment: l,
			sockets:    map[int][]net.Listener{},
			servers:    map[int]*listener{},
			waiting:    map[int][]net.Conn{},
		}
	}
	return h.endpoints[guid]
}

// open makes a port reachable, at the container's address and on the host.
func (e *endpoint) open(port app.PortMapping) error {
	if e.sockets[port.Container] != nil {
		return nil
	}
	direct, err := e.host.Config.Listen(net.JoinHostPort(e.attachment.IP.String(), strconv.Itoa(port.Container)))
	if err != nil {
		return err
	}
	mapped, err := e.host.Config.Listen(net.JoinHostPort(e.host.IP, strconv.Itoa(port.Host)))
	if err != nil {
		direct.Close()
		return err
	}

	e.sockets[port.Container] = []net.Listener{direct, mapped}
	go e.host.accept(e, port.Container, direct)
	go e.host.accept(e, port.Container, mapped)
	return nil
}

// accept passes the connections of a socket to an endpoint, until the socket is closed.
func (h *Host) accept(e *endpoint, port int, socket net.Listener) {
	for {
		c, err := socket.Accept()
		if err != nil {
			return
		}
		h.mu.Lock()
		e.notice(clientOf(c).Addr())
		e.deliver(port, c)
		h.mu.Unlock()
	}
}

func (e *endpoint) deliver(port int, c net.Conn) {
	switch server := e.servers[port]; {
	case e.held:
		e.waiting[port] = append(e.waiting[port], c)
	case server == nil:
		c.Close()
	default:
		e.hadClients = true
		server.enqueue(c)
	}
}

// notice records a packet from a client. Health checks have no address, and don't count.
func (e *endpoint) notice(from netip.Addr) {
	switch c := e.host.containers[e.attachment.GUID]; {
	case !from.IsValid():
	case e.tap != nil:
		e.tap.add(from)
	case c != nil && c.hasWaker:
		c.thaw()
	}
}

// closeUnused closes the sockets of ports on which no process listens, unless connections are held.
func (e *endpoint) closeUnused() {
	for port, open := range e.sockets {
		if e.held || e.servers[port] != nil {
			continue
		}
		for _, socket := range open {
			socket.Close()
		}
		delete(e.sockets, port)
	}
}

func (e *endpoint) endHold() {
	e.held = false
	for port, all := range e.waiting {
		for _, c := range all {
			e.deliver(port, c)
		}
	}
	clear(e.waiting)
	e.closeUnused()
}

// backlog is how many connections can wait for a process to accept them. Further connections are closed.
const backlog = 1024

// A listener is a port of a container, as its process sees it.
type listener struct {
	process *Process
	port    int
	queue   chan *conn // closed by Close
}

// enqueue offers a connection to the process. The caller holds Host.mu.
func (l *listener) enqueue(raw net.Conn) {
	c := &conn{Conn: raw, process: l.process, client: clientOf(raw), sentAt: time.Now(), receivedAt: time.Now()}
	select {
	case l.queue <- c:
		l.process.container.conns[c] = true
	default:
		raw.Close()
	}
}

func (l *listener) Accept() (net.Conn, error) {
	c, ok := <-l.queue
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (l *listener) Close() error {
	l.process.host.mu.Lock()
	defer l.process.host.mu.Unlock()
	if e := l.process.container.endpoint; e.servers[l.port] == l {
		close(l.queue)
		delete(e.servers, l.port)
		e.closeUnused()
	}
	return nil
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{Port: l.port} }

// A conn is an incoming connection, as its process sees it. No data passes while the container is frozen.
type conn struct {
	net.Conn
	process *Process
	client  netip.AddrPort // zero for a health check

	// Host.mu guards these:
	sentAt, receivedAt time.Time
	unanswered         bool
	clientClosed       bool
}

// clientOf returns where a connection comes from. Machines of tests have addresses in 127.0.0.0/8, which an agent would take
// for the container itself, so they appear in 10.0.0.0/8.
func clientOf(c net.Conn) netip.AddrPort {
	client, _ := netip.ParseAddrPort(c.RemoteAddr().String()) // the pipe of a health check has no address
	if !client.Addr().Is4() || !client.Addr().IsLoopback() {
		return client
	}
	ip := client.Addr().As4()
	ip[0] = 10
	return netip.AddrPortFrom(netip.AddrFrom4(ip), client.Port())
}

func (c *conn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)

	c.process.host.mu.Lock()
	c.clientClosed = errors.Is(err, io.EOF)
	if n > 0 {
		c.receivedAt = time.Now()
		c.unanswered = true
		c.process.container.endpoint.notice(c.client.Addr())
	}
	c.process.host.mu.Unlock()

	if !c.process.AwaitThaw() {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *conn) Write(data []byte) (int, error) {
	alive := c.process.whenThawed(func() {
		c.sentAt = time.Now()
		c.unanswered = false
	})
	if !alive {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(data)
}

func (c *conn) Close() error {
	c.process.host.mu.Lock()
	delete(c.process.container.conns, c)
	c.process.host.mu.Unlock()
	return c.Conn.Close()
}
