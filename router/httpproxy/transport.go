package httpproxy

import (
	"net/http"

	"lattice/router"
)

// A transportKind says how requests go to an instance. It is the index of Upstream.Transports.
type transportKind int

const (
	keepAliveHTTP1 transportKind = iota
	singleUseHTTP1               // a new connection for each request, see router.UnsafeReuseLimit
	overHTTP2                    // HTTP/2 tells which requests weren't received when a connection closes
)

// transport returns a transport to an instance. It is created on first use, because most routes of
// a large table are idle.
func (p *Proxy) transport(u *router.Upstream, kind transportKind) *http.Transport {
	at := &u.Transports[kind]
	if t := at.Load(); t != nil {
		return t
	}
	if t := newTransport(p.dialer, kind); at.CompareAndSwap(nil, t) {
		return t
	}
	return at.Load()
}

// newTransport returns a transport for an instance. The transport uses HTTP/1.1 or HTTP/2, both without TLS, ignores
// proxies from the environment and adds no headers.
func newTransport(d *dialer, kind transportKind) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(kind != overHTTP2)
	protocols.SetUnencryptedHTTP2(kind == overHTTP2)

	dial := d.DialContext
	if kind == singleUseHTTP1 {
		dial = d.dialOnce
	}

	return &http.Transport{
		DialContext:            dial,
		DisableKeepAlives:      kind == singleUseHTTP1,
		Protocols:              protocols,
		DisableCompression:     true,
		MaxIdleConnsPerHost:    1024,
		IdleConnTimeout:        router.UpstreamIdleTimeout,
		ResponseHeaderTimeout:  router.DefaultResponseTimeout,
		ExpectContinueTimeout:  router.ExpectContinueTimeout,
		MaxResponseHeaderBytes: router.MaxResponseHead,
	}
}
