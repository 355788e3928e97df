package l4proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	maxOpening         = 64 << 10 // bytes
	clientHelloTimeout = 10 * time.Second
)

// errClientHelloRead stops crypto/tls after it has parsed the ClientHello.
var errClientHelloRead = errors.New("ClientHello read")

// An opening is a connection of which the beginning is only looked at. It keeps the data, which is
// then forwarded to the instance, and sends nothing.
type opening struct {
	net.Conn
	data []byte
	read int // bytes of data that Read has returned
}

func (o *opening) Read(p []byte) (int, error) {
	if o.read == len(o.data) {
		if err := o.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, o.data[o.read:])
	o.read += n
	return n, nil
}

// fill reads more data.
func (o *opening) fill() error {
	if len(o.data) >= maxOpening {
		return io.ErrShortBuffer
	}
	if len(o.data) == cap(o.data) {
		o.data = slices.Grow(o.data, 4<<10)
	}

	n, err := o.Conn.Read(o.data[len(o.data):min(cap(o.data), maxOpening)])
	o.data = o.data[:len(o.data)+n]
	if n > 0 {
		return nil
	}
	return err
}

// Write discards p.
func (o *opening) Write(p []byte) (int, error) { return len(p), nil }

// readSNI reads the ClientHello of a TLS connection, and returns the SNI host name in lower case (or ""), and all bytes
// read.
func readSNI(ctx context.Context, conn net.Conn) (name string, clientHello []byte, err error) {
	if err := conn.SetReadDeadline(time.Now().Add(clientHelloTimeout)); err != nil {
		return "", nil, err
	}
	o := &opening{Conn: conn}
	if name, err = o.serverName(ctx); err != nil {
		return "", nil, err
	}
	return name, o.data, conn.SetReadDeadline(time.Time{})
}

// serverName lets crypto/tls parse the ClientHello.
func (o *opening) serverName(ctx context.Context) (name string, err error) {
	err = tls.Server(o, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		name = strings.ToLower(strings.TrimSuffix(hello.ServerName, "."))
		return nil, errClientHelloRead
	}}).HandshakeContext(ctx)
	if !errors.Is(err, errClientHelloRead) {
		return "", errors.Join(errors.New("not a TLS connection"), err)
	}
	return name, nil
}

// routeForSNI returns the route for a host name: an exact match, or else the
// longest matching wildcard.
func (l *listener) routeForSNI(to netip.Addr, name string) (route, bool) {
	r, ok := l.exact(to, name)
	for rest := name; !ok && rest != ""; {
		_, rest, _ = strings.Cut(rest, ".")
		r, ok = l.exact(to, "*."+rest)
	}
	return r, ok && name != ""
}

// unrecognizedNameAlert is the fatal TLS alert unrecognized_name.
var unrecognizedNameAlert = [...]byte{21, 3, 3, 0, 2, 2, 112}
