package sshd

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"strconv"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/app/sessions"
)

// The payloads of forwarding, RFC 4254 section 7.
type (
	dialRequest struct {
		Host     string
		Port     uint32
		FromHost string
		FromPort uint32
	}
	listenRequest struct {
		Host string
		Port uint32
	}
	listenReply     struct{ Port uint32 }
	forwardedHeader struct {
		Host     string
		Port     uint32
		FromHost string
		FromPort uint32
	}
)

// serveLocalForward connects to a port in the container, for ssh -L and -D.
func (c *clientConn) serveLocalForward(ctx context.Context, n ssh.NewChannel) {
	link, err := c.dial(ctx, n.ExtraData())
	if err != nil {
		_ = n.Reject(ssh.ConnectionFailed, err.Error()) // fails only if the client is gone
		return
	}

	ch, requests, err := n.Accept()
	if err != nil {
		link.Abort()
		return
	}

	go ssh.DiscardRequests(requests)
	_ = sessions.Proxy(link, ch) // ends when either side disconnects
}

// dial opens the connection that the data of a channel asks for.
func (c *clientConn) dial(ctx context.Context, data []byte) (sessions.Conn, error) {
	var d dialRequest
	if err := ssh.Unmarshal(data, &d); err != nil {
		return nil, err
	}

	link, err := c.openSession(ctx, sessions.Request{Kind: sessions.KindDial, Host: d.Host, Port: int(min(d.Port, 65536))})
	if err != nil {
		return nil, err
	}
	if _, err := sessions.WaitOpened(link); err != nil {
		link.Abort()
		return nil, err
	}
	return link, nil
}

// openAndWait opens a session, and waits until the cell has accepted it.
func (c *clientConn) openAndWait(ctx context.Context, target app.Instance, r sessions.Request) (sessions.Conn, sessions.Opened, error) {
	link, err := c.openSessionAt(ctx, target, r)
	if err != nil {
		return nil, sessions.Opened{}, err
	}

	opened, err := sessions.WaitOpened(link)
	if err != nil {
		link.Abort()
		return nil, sessions.Opened{}, err
	}
	return link, opened, nil
}

// serveGlobalRequest handles requests about the whole connection, such as ssh -R.
func (c *clientConn) serveGlobalRequest(ctx context.Context, r *ssh.Request) {
	ok := false
	payload := []byte(nil)
	then := func() {} // runs after the reply
	switch r.Type {
	case "tcpip-forward":
		var l listenRequest
		if ssh.Unmarshal(r.Payload, &l) == nil {
			port, bring, err := c.startRemoteForward(ctx, l)
			if ok = err == nil; ok && l.Port == 0 {
				payload = ssh.Marshal(listenReply{uint32(port)})
			}
			if ok {
				then = bring
			} else {
				c.server.cfg.Log.Debug("SSH client can't listen", "app", c.target, "err", err)
			}
		}
	case "cancel-tcpip-forward":
		var l listenRequest
		ok = ssh.Unmarshal(r.Payload, &l) == nil && c.stopRemoteForward(l)
	case "keepalive@openssh.com":
		ok = true
	}

	if r.WantReply {
		_ = r.Reply(ok, payload) // fails only if the client is gone
	}
	then()
}

func (l listenRequest) String() string { return net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))) }

// startRemoteForward listens on a port in the container, for ssh -R. Call bring to start
// forwarding connections to the client.
func (c *clientConn) startRemoteForward(ctx context.Context, l listenRequest) (port int, bring func(), err error) {
	release, ok := c.server.channels.TryAcquire(app.UserOf(c.user.Name))
	if !ok {
		return 0, nil, errors.New("too many channels are open")
	}

	host := l.Host
	if host == "" || host == "0.0.0.0" || host == "::" {
		host = "*"
	}

	target, err := c.server.cfg.FindTarget(c.user.Name, c.target, c.index)
	if err != nil {
		release()
		return 0, nil, err
	}

	link, opening, err := c.openAndWait(ctx, target, sessions.Request{Kind: sessions.KindListen, Host: host, Port: int(min(l.Port, 65536))})
	if err != nil {
		release()
		return 0, nil, err
	}

	l.Port = uint32(opening.Port)
	c.mu.Lock()
	c.listeners[l.String()] = link
	c.mu.Unlock()

	return opening.Port, func() {
		c.running.Go(func() {
			defer release()
			c.acceptForwarded(ctx, link, target, l)
			c.stopRemoteForward(l)
		})
	}, nil
}

func (c *clientConn) stopRemoteForward(l listenRequest) bool {
	c.mu.Lock()
	link, ok := c.listeners[l.String()]
	delete(c.listeners, l.String())
	c.mu.Unlock()
	if ok {
		link.Abort()
	}
	return ok
}

// acceptForwarded forwards the connections that a listening session reports, until it
// ends.
func (c *clientConn) acceptForwarded(ctx context.Context, link sessions.Conn, target app.Instance, l listenRequest) {
	defer context.AfterFunc(ctx, link.Abort)()
	for {
		ch, data, err := link.Receive()
		if err != nil || ch == sessions.ChanEnd {
			return
		}

		var m sessions.Control
		if ch != sessions.ChanControl || json.Unmarshal(data, &m) != nil || m.Accepted == nil {
			continue
		}

		release, ok := c.server.channels.TryAcquire(app.UserOf(c.user.Name))
		if !ok {
			c.server.cfg.Log.Warn("forwarded connection dropped: too many channels are open", "app", c.target, "user", c.user.Name)
			continue
		}

		c.running.Go(func() {
			defer release()
			if err := c.forwardConn(ctx, target, l, *m.Accepted); err != nil {
				c.server.cfg.Log.Debug("connection not forwarded", "app", c.target, "err", err)
			}
		})
	}
}

// forwardConn forwards one connection from the container to the client.
func (c *clientConn) forwardConn(ctx context.Context, target app.Instance, l listenRequest, a sessions.Accepted) error {
	host, port, err := net.SplitHostPort(a.RemoteAddr)
	if err != nil {
		return err
	}

	from, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return err
	}

	ch, requests, err := c.conn.OpenChannel("forwarded-tcpip", ssh.Marshal(forwardedHeader{l.Host, l.Port, host, uint32(from)}))
	if err != nil {
		return err
	}

	go ssh.DiscardRequests(requests)
	link, _, err := c.openAndWait(ctx, target, sessions.Request{Kind: sessions.KindAccept, ConnID: a.ConnID})
	if err != nil {
		return errors.Join(err, ch.Close())
	}
	return sessions.Proxy(link, ch)
}
