package httpproxy

import (
	"net/http"
	"net/netip"
	"strings"

	"lattice/router"
)

// filterHeaders removes from out what the app must not get from the client.
func (r *request) filterHeaders(out http.Header) {
	trusted := r.Router.IsTrustedProxy(requestHeader{r}.Peer())
	for name, values := range out {
		kept := values[:0]
		for _, value := range values {
			if value, forward := r.FilterHeader(name, value, trusted); forward {
				kept = append(kept, value)
			}
		}

		out[name] = kept
		if len(kept) == 0 {
			delete(out, name)
		}
	}
}

// setForwardedHeaders sets X-Forwarded-For, -Host, -Proto, Forwarded and X-Real-Ip.
func (r *request) setForwardedHeaders(in, out *http.Request) {
	peer := requestHeader{r}.Peer()
	scheme := requestScheme(in)
	host := in.Host
	proto := scheme
	forwardedFor := []string(nil)
	forwarded := []string(nil)

	if r.Router.IsTrustedProxy(peer) {
		forwardedFor = in.Header["X-Forwarded-For"]
		forwarded = in.Header["Forwarded"]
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
	add(router.RealIPHeader, nil, requestHeader{r}.ClientIP().String())
	add("X-Forwarded-Host", nil, host)
	add("X-Forwarded-Proto", nil, proto)
	add("Forwarded", forwarded, "for="+router.FormatForwardedNode(peer.String())+`;host="`+in.Host+`";proto=`+scheme)
}

// requestHeader implements router.RequestInfo.
type requestHeader struct{ req *request }

func (h requestHeader) HeaderValues(name string) []string {
	return h.req.in.Header.Values(name)
}

func (h requestHeader) Peer() netip.Addr {
	a, _ := netip.ParseAddrPort(h.req.in.RemoteAddr)
	return a.Addr().Unmap().WithZone("")
}

func (h requestHeader) ClientIP() netip.Addr {
	return h.req.Router.ClientBehindProxies(h.Peer(), h.HeaderValues("X-Forwarded-For"))
}

func (h requestHeader) IsHTTPS() bool {
	return requestScheme(h.req.in) == "https" ||
		(h.req.Router.IsTrustedProxy(h.Peer()) && router.FirstHeader(h, "X-Forwarded-Proto") == "https")
}

func (h requestHeader) RequestURI() string { return h.req.in.URL.RequestURI() }
