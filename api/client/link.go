package client

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A link is an address of the brain, with the connections that were opened while it was current.
type link struct {
	base string
	open context.Context // its end closes the connections
	end  context.CancelFunc

	reached atomic.Bool              // a TCP connection was opened
	used    atomic.Bool              // a request may have been sent
	last    atomic.Pointer[response] // never nil

	mu     sync.Mutex // guards search
	search *search    // nil: no request waits for one
}

// A response records when a brain last answered, and the leader named in the answer. leader is empty in a cluster with
// a single brain.
type response struct {
	at     time.Time
	leader string
}

type linkKey struct{}

// bind returns a context whose connections end with l.
func (l *link) bind(ctx context.Context) context.Context { return context.WithValue(ctx, linkKey{}, l) }

func newLink(base string) *link {
	l := &link{base: base}
	l.open, l.end = context.WithCancel(context.Background())
	l.last.Store(&response{})
	return l
}

// URL returns the address of the brain that the client uses now, as https://HOST[:PORT].
func (c *Client) URL() string { return c.link.Load().base }

// Reconnect closes all connections, so that open requests and streams fail with ErrUnavailable, and sends later
// requests to url, which has the form of Config.URL. Call Reconnect when either machine has a new address, which TCP
// takes half a minute or more to notice. The addresses of other brains are kept.
func (c *Client) Reconnect(url string) error {
	base, err := baseURL(url)
	if err != nil {
		return err
	}
	c.link.Swap(newLink(base)).end()
	c.Close()
	return nil
}

// replace closes the connections of old, and sends later requests through next, unless old has been replaced already.
func (c *Client) replace(old, next *link) {
	if c.link.CompareAndSwap(old, next) {
		old.end()
		c.Close()
	}
}

// dial opens a connection that ends with the link of ctx.
func (c *Client) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	l := ctx.Value(linkKey{}).(*link)
	open := l.open
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(open, cancel)()

	dialer := net.Dialer{
		Timeout:         5 * time.Second,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3},
	}
	if c.watchStreams && len(c.Addresses()) > 1 { // a machine that has taken over a floating address resets the connection
		dialer.KeepAliveConfig = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: 2 * time.Second, Count: 14}
	}

	conn, err := c.net.Dialer(dialer)(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if host := strings.TrimPrefix(l.base, "https://"); addr == host || addr == host+":443" {
		l.reached.Store(true)
	}
	return linkConn{conn, context.AfterFunc(open, func() { conn.Close() })}, nil
}

type linkConn struct {
	net.Conn
	forget func() bool
}

func (c linkConn) Close() error {
	c.forget()
	return c.Conn.Close()
}
