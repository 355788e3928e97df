package httpproxy

import (
	"net/http"
	"net/netip"
	"strings"

	"lattice/router"
)

// setForwardedHeaders sets X-Forwarded-For, -Host, -Proto and Forwarded.
func (pr *request) setForwardedHeaders(in, out *http.Request) {
	peer, scheme := requestHeader{pr}.peerIP(), requestScheme(in)
	host, proto, forwardedFor, forwarded := in.Host, scheme, []string(nil), []string(nil)
	if pr.Router.IsTrustedProxy(peer) {
		forwardedFor, forwarded = in.Header["X-Forwarded-For"], in.Header["Forwarded"]
		if h := in.Header.Get("X-Forwarded-Host"); h != "" {
			host = h
		}
		if p := in.Header.Get("X-Forwarded-Proto"); p != "" {
			proto = p
		}
	}
	add := func(name string, before []string, value string) {
		out.Header[name] = []string{strings.Join(append(append([]string(nil), before...), value), ", ")}
	}
	add("X-Forwarded-For", forwardedFor, peer.String())
	add("X-Forwarded-Host", nil, host)
	add("X-Forwarded-Proto", nil, proto)
	add("Forwarded", forwarded, "for="+router.FormatForwardedNode(peer.String())+`;host="`+in.Host+`";proto=`+scheme)
}

// requestHeader implements router.RequestInfo.
type requestHeader struct{ req *request }

func (i requestHeader) HeaderValues(name string) []string {
	return i.req.in.Header.Values(name)
}

func (i requestHeader) peerIP() netip.Addr {
	a, _ := netip.ParseAddrPort(i.req.in.RemoteAddr)
	return a.Addr().Unmap().WithZone("")
}

func (i requestHeader) ClientIP() netip.Addr {
	return i.req.Router.ClientBehindProxies(i.peerIP(), i.HeaderValues("X-Forwarded-For"))
}

func (i requestHeader) IsHTTPS() bool {
	return requestScheme(i.req.in) == "https" ||
		i.req.Router.IsTrustedProxy(i.peerIP()) && router.FirstHeader(i, "X-Forwarded-Proto") == "https"
}

func (i requestHeader) RequestURI() string { return i.req.in.URL.RequestURI() }
