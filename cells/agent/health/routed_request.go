package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/netstack"
)

// A routedRequest makes HTTP checks look like requests that the router has received by HTTPS and sent
// on. Apps refuse others: because of the host, or with a redirect.
type routedRequest struct {
	host   string // empty: a plain request to the instance's address
	method string // empty: GET
	h2c    bool   // HTTP/2 without TLS
}

// newRoutedRequest returns how requests reach the port of the check: by its first route, else by the
// app's. domain is the cluster's; empty: unknown.
func newRoutedRequest(a *app.App, c app.Check, l cells.Attachment, domain string) routedRequest {
	r := routedRequest{host: c.Host}
	route := app.Route{Host: a.DefaultHost(0)}
	if len(a.Routes) > 0 {
		i := slices.IndexFunc(a.Routes, func(to app.Route) bool { return cmp.Or(to.Port, l.Ports[0].Container) == Port(c, l) })
		route = a.Routes[max(i, 0)]
		r.h2c = i >= 0 && route.Options != nil && route.Options.Protocol == app.ProtocolH2C
	}
	if r.host == "" && domain != "" {
		r.host = strings.Replace(route.Host, "*", "www", 1)
		if !strings.Contains(r.host, ".") {
			r.host += "." + domain
		}
	}
	return r
}

// send sends the request to address. It doesn't follow redirects.
func (r routedRequest) send(ctx context.Context, dial netstack.DialFunc, address, path string, https bool) (*http.Response, error) {
	host, scheme := r.host, "http"
	if host == "" {
		host = address
	}

	protocols := new(http.Protocols)
	switch {
	case https:
		scheme = "https"
		protocols.SetHTTP1(true)
		protocols.SetHTTP2(true)
	case r.h2c:
		protocols.SetUnencryptedHTTP2(true)
	default:
		protocols.SetHTTP1(true)
	}

	req, err := http.NewRequestWithContext(ctx, r.method, scheme+"://"+host+path, nil)
	if err != nil {
		return nil, err
	}

	req.Header.Set("User-Agent", "lattice-check")
	if r.host != "" {
		req.Header.Set("X-Forwarded-For", "127.0.0.1")
		req.Header.Set("X-Forwarded-Host", host)
		req.Header.Set("X-Forwarded-Proto", "https")
	}

	return (&http.Transport{ // one for each request: the host says nothing about the instance
		DialContext:            func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, "tcp", address) },
		TLSClientConfig:        &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // nobody else has the instance's address
		Protocols:              protocols,
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: 64 << 10,
	}).RoundTrip(req)
}
