package peer

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"time"
)

// passProtocol is the ALPN name for passing a connection through. After the handshake, the standby sends a passHeader,
// and the leader answers with one byte. Both then leave TLS, because the rest is encrypted by the client. The standby
// begins with one byte, which tells the leader that no more is read through TLS.
const passProtocol = "lattice-pass/1"

// A passHeader describes a connection that is passed through.
type passHeader struct {
	SSH    bool           `json:"ssh,omitempty"`
	Client netip.AddrPort `json:"client"`
	Server netip.AddrPort `json:"server"` // the standby's end
}

// A standbyAddr is the local address of a connection that was passed through: the standby's end.
type standbyAddr struct{ *net.TCPAddr }

// dial connects to another brain.
func (p *Ports) dial(ctx context.Context, address, protocol string) (*tls.Conn, error) {
	cfg, err := p.tlsConfig(protocol)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()

	raw, err := p.cfg.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}

	secure := tls.Client(raw, cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return secure, nil
}

func (p *Ports) tlsConfig(protocols ...string) (*tls.Config, error) {
	cfg, err := p.cfg.TLS()
	if err != nil {
		return nil, err
	}
	cfg = cfg.Clone()
	cfg.NextProtos = protocols
	cfg.SessionTicketsDisabled = true
	return cfg, nil
}

// pass joins a client's connection to the leader until either side hangs up or another brain leads, and then closes c.
// After an error, the connection is untouched.
func (p *Ports) pass(v *view, c *conn, ssh bool, until time.Time) error {
	ctx, cancel := context.WithDeadline(v.ctx, until)
	defer cancel()

	secure, err := p.dial(ctx, v.leader.API, passProtocol)
	if err != nil {
		return err
	}

	leader := secure.NetConn()
	defer leader.Close()
	defer context.AfterFunc(v.ctx, func() { leader.Close() })()

	_ = leader.SetDeadline(until) // never fails for TCP
	header := passHeader{SSH: ssh, Client: addrPort(c.RemoteAddr()), Server: addrPort(c.LocalAddr())}
	if err := json.NewEncoder(secure).Encode(header); err != nil {
		return err
	}
	if _, err := io.ReadFull(secure, make([]byte, 1)); err != nil {
		return err
	}
	if _, err := leader.Write(append([]byte{1}, c.unread...)); err != nil {
		return err
	}

	_ = leader.SetDeadline(time.Time{})
	c.unread = nil
	c.counted.Exempt() // the leader applies the client's connection limit
	defer context.AfterFunc(v.ctx, func() { c.Close() })()

	sent := make(chan struct{})
	go func() {
		defer close(sent)
		relay(leader, c)
	}()

	relay(c, leader)
	<-sent
	return nil
}

// relay copies until either end fails, and closes both. Neither TLS nor SSH clients close only one direction.
func relay(to, from net.Conn) {
	defer to.Close()
	defer from.Close()

	// Most connections are idle streams, so the buffer is small until it's filled. io.Copy would keep two pipes open for each.
	buf := make([]byte, 2<<10)
	for {
		n, err := from.Read(buf)
		if _, failed := to.Write(buf[:n]); err != nil || failed != nil {
			return
		}
		if n == len(buf) && n < 64<<10 {
			buf = make([]byte, 2*n)
		}
	}
}

// servePeer serves the connection of another brain, which either calls Mux or passes a client through.
func (p *Ports) servePeer(ctx context.Context, c *conn) bool {
	cfg, err := p.tlsConfig(passProtocol, "http/1.1")
	if err != nil {
		p.cfg.Log.Warn("can't accept the connection of another brain", "err", err)
		return false
	}

	secure := tls.Server(c, cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		p.cfg.Log.Debug("handshake of another brain failed", "addr", c.RemoteAddr(), "err", err)
		return false
	}

	c.counted.Exempt()
	if secure.ConnectionState().NegotiatedProtocol != passProtocol {
		_ = c.SetDeadline(time.Time{})
		return hand(ctx, p.calls, secure)
	}

	var header passHeader
	v := p.view.Load()
	if json.NewDecoder(io.LimitReader(secure, 1<<10)).Decode(&header) != nil || v.leader.Name != p.cfg.Name {
		return false // it is never passed on again, so two brains that disagree make no loop
	}
	if _, err := secure.Write([]byte{1}); err != nil {
		return false
	}
	if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
		return false
	}

	_ = c.SetDeadline(time.Time{})
	c.local = standbyAddr{net.TCPAddrFromAddrPort(header.Server)}
	if !header.Client.Addr().IsLoopback() || addrPort(c.RemoteAddr()).Addr().IsLoopback() { // else the client is the standby's machine
		c.remote = net.TCPAddrFromAddrPort(header.Client)
	}

	wait, cancel := context.WithTimeout(v.ctx, leaderWait)
	defer cancel()

	if header.SSH {
		return hand(wait, p.ssh, c)
	}
	return hand(wait, p.api, c)
}

func addrPort(a net.Addr) netip.AddrPort {
	at, _ := netip.ParseAddrPort(a.String()) // it's a TCP address
	return at
}
