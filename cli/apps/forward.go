package apps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	"lattice/app/sessions"
	"lattice/cli/cmdutil"
)

// maxForwardedConns limits the connections of one forward. More wait in the kernel's
// accept queue.
const maxForwardedConns = 200

// A forward is a port forwarding: connections to listen are carried to connect.
type forward struct {
	remote   bool // listens in the instance
	listen   hostPort
	connect  hostPort
	original string
}

type hostPort struct {
	host string
	port int
}

func (h hostPort) String() string { return net.JoinHostPort(h.host, strconv.Itoa(h.port)) }

func parseForwards(local, remote []string) ([]forward, error) {
	var all []forward
	for _, text := range local {
		f, err := parseForward(text)
		if err != nil {
			return nil, fmt.Errorf("-L %q: %w", text, err)
		}
		all = append(all, f)
	}

	for _, text := range remote {
		f, err := parseForward(text)
		if err != nil {
			return nil, fmt.Errorf("-R %q: %w", text, err)
		}
		f.remote = true
		all = append(all, f)
	}
	return all, nil
}

// parseForward parses [LISTEN:]PORT:HOST:PORT. IPv6 addresses are in brackets.
func parseForward(text string) (forward, error) {
	parts, err := splitColons(text)
	if err == nil && len(parts) == 3 {
		parts = append([]string{"localhost"}, parts...)
	}
	if err != nil || len(parts) != 4 || parts[2] == "" {
		return forward{}, errors.New("must be PORT:HOST:PORT or LISTEN:PORT:HOST:PORT, such as 5432:localhost:5432")
	}

	f := forward{original: text, listen: hostPort{host: parts[0]}, connect: hostPort{host: parts[2]}}
	if f.listen.port, err = forwardPort(parts[1], 0); err != nil {
		return forward{}, err
	}

	f.connect.port, err = forwardPort(parts[3], 1)
	return f, err
}

func forwardPort(text string, least uint64) (int, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || n < least {
		return 0, fmt.Errorf("%q is not a port", text)
	}
	return int(n), nil
}

// splitColons splits text at colons outside of brackets, and removes the brackets.
func splitColons(text string) (parts []string, err error) {
	for rest := text; ; {
		part := ""
		if strings.HasPrefix(rest, "[") {
			end := strings.Index(rest, "]")
			if end < 0 {
				return nil, errors.New("missing ]")
			}
			part, rest = rest[1:end], rest[end+1:]
			if rest != "" && rest[0] != ':' {
				return nil, errors.New("missing : after ]")
			}
		} else {
			end := strings.Index(rest+":", ":")
			part, rest = rest[:end], rest[end:]
		}

		parts = append(parts, part)
		if rest == "" {
			return parts, nil
		}
		rest = rest[1:]
	}
}

// startForwards starts all forwards, or stops the others if any fails to start. The forwards run until ctx ends, and a
// later failure calls broken. wait blocks until all have stopped.
func startForwards(
	ctx context.Context, st *cmdutil.Streams, in execTarget, all []forward, broken context.CancelCauseFunc,
) (wait func(), err error) {
	var running sync.WaitGroup
	for _, f := range all {
		start := forwardLocal
		if f.remote {
			start = forwardRemote
		}

		run, err := start(ctx, st, in, f)
		if err != nil {
			broken(err)
			running.Wait()
			return nil, err
		}

		running.Go(func() {
			if err := run(); err != nil && ctx.Err() == nil {
				broken(err)
			}
		})
	}

	return func() {
		broken(nil)
		running.Wait()
	}, nil
}

func forwardLocal(ctx context.Context, st *cmdutil.Streams, in execTarget, f forward) (run func() error, err error) {
	host := f.listen.host
	if host == "*" {
		host = ""
	}

	ln, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(f.listen.port)))
	if err != nil {
		return nil, cmdutil.Fail(exitSession, fmt.Errorf("listen for -L %s: %w", f.original, err))
	}

	st.Info("Forwarding %s to %s in %s", ln.Addr(), f.connect, in)
	return func() error { return serveForward(ctx, st, ln, in, f.connect) }, nil
}

// serveForward carries the connections of ln to an address as the instance sees it, until ctx ends. It closes ln.
func serveForward(ctx context.Context, st *cmdutil.Streams, ln net.Listener, in execTarget, to hostPort) error {
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	defer ln.Close()

	slots := make(chan struct{}, maxForwardedConns)
	var conns sync.WaitGroup
	defer conns.Wait()

	for {
		slots <- struct{}{}
		conn, err := ln.Accept()
		if err != nil {
			return err
		}

		conns.Go(func() {
			defer func() { <-slots }()
			err := forwardConn(ctx, in, conn.(*net.TCPConn), sessions.Request{Kind: sessions.KindDial, Host: to.host, Port: to.port})
			if err != nil && ctx.Err() == nil {
				st.Warn("connection to %s: %v", to, err)
			}
		})
	}
}

// forwardConn connects a local connection to a session in the instance.
func forwardConn(ctx context.Context, in execTarget, conn *net.TCPConn, r sessions.Request) error {
	l, _, err := in.openAndWait(ctx, r)
	if err != nil {
		_ = conn.SetLinger(0) // the client sees a reset instead of a normal end
		conn.Close()
		return err
	}
	defer context.AfterFunc(ctx, l.Abort)()
	_ = sessions.Proxy(l, conn) // errors end the connection
	return nil
}

// openAndWait opens a session, and waits until the cell has accepted it.
func (t execTarget) openAndWait(ctx context.Context, r sessions.Request) (sessions.Conn, sessions.Opened, error) {
	l, err := t.open(ctx, r)
	if err != nil {
		return nil, sessions.Opened{}, err
	}

	opened, err := sessions.WaitOpened(l)
	if err != nil {
		l.Abort()
		return nil, sessions.Opened{}, err
	}
	return l, opened, nil
}

func forwardRemote(ctx context.Context, st *cmdutil.Streams, in execTarget, f forward) (run func() error, err error) {
	l, opening, err := in.openAndWait(ctx, sessions.Request{Kind: sessions.KindListen, Host: f.listen.host, Port: f.listen.port})
	if err != nil {
		return nil, &cmdutil.Failure{Code: exitSession, Err: fmt.Errorf("listen for -R %s: %w", f.original, err), Hint: noHint}
	}

	f.listen.port = opening.Port
	st.Info("Forwarding %s in %s to %s", f.listen, in, f.connect)
	return func() error {
		defer context.AfterFunc(ctx, l.Abort)()
		slots := make(chan struct{}, maxForwardedConns)
		var conns sync.WaitGroup
		defer conns.Wait()

		for {
			a, err := nextAccepted(l)
			if err != nil {
				return err
			}

			slots <- struct{}{}
			conns.Go(func() {
				defer func() { <-slots }()
				if err := connectLocally(ctx, in, f, a); err != nil && ctx.Err() == nil {
					st.Warn("connection to %s: %v", f.connect, err)
				}
			})
		}
	}, nil
}

// nextAccepted returns the ID of the next connection accepted in the instance.
func nextAccepted(l sessions.Conn) (string, error) {
	for {
		ch, data, err := l.Receive()
		switch {
		case err != nil:
			return "", err
		case ch == sessions.ChanEnd:
			if err := sessionResult(data); err != nil {
				return "", err
			}
			return "", errors.New("the session ended")
		case ch == sessions.ChanControl:
			var m sessions.Control
			if json.Unmarshal(data, &m) == nil && m.Accepted != nil {
				return m.Accepted.ConnID, nil
			}
		}
	}
}

// connectLocally connects a connection accepted in the instance to its local target.
func connectLocally(ctx context.Context, in execTarget, f forward, conn string) error {
	here, err := (&net.Dialer{}).DialContext(ctx, "tcp", f.connect.String())
	if err != nil {
		l, openErr := in.open(ctx, sessions.Request{Kind: sessions.KindAccept, ConnID: conn}) // to close it
		if openErr == nil {
			l.Abort()
		}
		return err
	}
	return forwardConn(ctx, in, here.(*net.TCPConn), sessions.Request{Kind: sessions.KindAccept, ConnID: conn})
}
