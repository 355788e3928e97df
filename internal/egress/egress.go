// Package egress makes the connections whose destination a user has chosen: to registries, callbacks and log drains.
// Each address is checked after the name has been resolved and before a packet is sent, so neither a redirect nor a
// name whose address changes gets past the check. The caller decides which addresses are allowed; see app.Perimeter.
//
// TestWhoMayDial, in the root package, keeps other code from opening connections directly.
package egress

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"lattice/internal/netstack"
)

const (
	dialTimeout = 10 * time.Second
	keepAlive   = 15 * time.Second
)

// A Dialer connects on behalf of a user. The zero value connects anywhere, as for an admin. A Dialer is safe for
// concurrent use.
type Dialer struct {
	// Check returns an error if an address is off limits. protocol is tcp or udp. The Dialer returns that error
	// unwrapped.
	Check func(protocol string, to netip.AddrPort) error

	// Control is as in net.Dialer. Optional.
	Control func(network, address string, c syscall.RawConn) error

	Net netstack.Network // the zero value is the kernel's
}

// A refusal carries the error of Check through package net.
type refusal struct{ error }

// DialContext is like net.Dialer.DialContext, for TCP and UDP. It gives up after ten seconds.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: keepAlive, Control: d.control}
	conn, err := d.Net.Dialer(dialer)(ctx, network, address)
	if refused, ok := errors.AsType[refusal](err); ok {
		return nil, refused.error
	}
	return conn, err
}

func (d Dialer) control(network, address string, c syscall.RawConn) error {
	if d.Check != nil {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return refusal{err}
		}
		if err := d.Check(strings.TrimRight(network, "46"), to); err != nil {
			return refusal{err}
		}
	}

	if d.Control != nil {
		return d.Control(network, address, c)
	}
	return nil
}

// Resolve returns the IPv4 addresses of a host, or else the other addresses, and fails unless every address is allowed.
// Use Resolve for connections that the Dialer doesn't make itself.
func (d Dialer) Resolve(ctx context.Context, protocol, host string, port uint16) ([]netip.AddrPort, error) {
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if err != nil { // IPv4 is preferred because egress rules can only name that
		if ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
			return nil, err
		}
	}

	var all []netip.AddrPort
	for _, ip := range ips {
		to := netip.AddrPortFrom(ip.Unmap(), port)
		if d.Check != nil {
			if err := d.Check(protocol, to); err != nil {
				return nil, err
			}
		}
		all = append(all, to)
	}
	return all, nil
}

// A Transport is an http.RoundTripper that connects through a Dialer, or through the proxy of the environment.
type Transport struct {
	dialer Dialer
	base   *http.Transport // with the proxy, and without checks
	direct *http.Transport // the other way round
}

// Transport returns a Transport. configure, which may be nil, can set timeouts and TLS, but not how to dial.
func (d Dialer) Transport(configure func(*http.Transport)) *Transport {
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: dialTimeout, IdleConnTimeout: time.Minute}
	if configure != nil {
		configure(base)
	}
	base.DialContext = Dialer{Control: d.Control, Net: d.Net}.DialContext
	if d.Check == nil {
		return &Transport{dialer: d, base: base, direct: base}
	}

	direct := base.Clone()
	direct.Proxy = nil
	direct.DialContext = d.DialContext
	return &Transport{dialer: d, base: base, direct: direct}
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.dialer.Check == nil {
		return t.base.RoundTrip(req)
	}

	refuse := func(err error) (*http.Response, error) {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, err
	}

	proxy, err := t.base.Proxy(req)
	if err != nil {
		return refuse(err)
	}
	if proxy == nil {
		return t.direct.RoundTrip(req)
	}

	pinned, err := t.pin(req)
	if err != nil {
		return refuse(err)
	}

	via := t.base.Clone() // for one request, because the name in the certificate is a setting of the transport
	via.Proxy = http.ProxyURL(proxy)
	via.DisableKeepAlives = true
	via.TLSClientConfig = cmp.Or(via.TLSClientConfig, &tls.Config{})
	via.TLSClientConfig.ServerName = req.URL.Hostname()

	resp, err := via.RoundTrip(pinned)
	if err == nil {
		resp.Request = req
	}
	return resp, err
}

// pin returns a request that tells a proxy a checked address. Given the name, the proxy might resolve a different
// address.
func (t *Transport) pin(req *http.Request) (*http.Request, error) {
	port, err := net.DefaultResolver.LookupPort(req.Context(), "tcp", cmp.Or(req.URL.Port(), req.URL.Scheme))
	if err != nil {
		return nil, err
	}

	all, err := t.dialer.Resolve(req.Context(), "tcp", req.URL.Hostname(), uint16(port))
	if err != nil {
		return nil, err
	}

	pinned := req.Clone(req.Context())
	pinned.Host = cmp.Or(req.Host, req.URL.Host)
	pinned.URL.Host = all[0].String()
	if req.URL.Scheme == "http" { // net/http would put Host into the request line
		pinned.URL.Opaque = "//" + pinned.URL.Host + cmp.Or(req.URL.EscapedPath(), "/")
	}
	return pinned, nil
}

// CloseIdleConnections is as in http.Transport.
func (t *Transport) CloseIdleConnections() { t.direct.CloseIdleConnections() }
