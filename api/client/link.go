package client

import (
	"context"
	"net"
	"time"
)

// A link is an address of the brain, with the connections that were opened while it was current.
type link struct {
	base string
	open context.Context // its end closes the connections
	end  context.CancelFunc
}

func newLink(base string) *link {
	l := &link{base: base}
	l.open, l.end = context.WithCancel(context.Background())
	return l
}

// URL returns the address of the brain, as https://HOST[:PORT].
func (c *Client) URL() string { return c.link.Load().base }

// Reconnect closes all connections, so that open requests and streams fail with ErrUnavailable, and sends later
// requests to url, which is as in Config. Call it when either machine has a new address: TCP takes half a
// minute or more to notice that.
func (c *Client) Reconnect(url string) error {
	base, err := baseURL(url)
	if err != nil {
		return err
	}
	c.link.Swap(newLink(base)).end()
	c.Close()
	return nil
}

// dial opens a connection that ends with the current link.
func (c *Client) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	open := c.link.Load().open
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(open, cancel)()
	dialer := net.Dialer{
		Timeout:         5 * time.Second,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3},
	}
	conn, err := dialer.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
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
