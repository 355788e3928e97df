package httpproxy

import (
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"lattice/router"
)

// flushInterval is how long data of a body with a known length may be buffered.
// Bodies of unknown length and server-sent events are always flushed
// immediately.
const flushInterval = 10 * time.Millisecond

// reverseProxy returns the proxy for this request. It handles hop-by-hop
// headers, upgrades, 1xx responses, trailers and flushing.
func (r *request) reverseProxy() *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Rewrite:        r.rewrite,
		Transport:      r,
		FlushInterval:  flushInterval,
		ErrorLog:       r.proxy.log,
		BufferPool:     &r.proxy.buffers,
		ModifyResponse: r.modifyResponse,
		ErrorHandler:   r.handleProxyError,
	}
}

// rewrite creates the request to the instance. Path, query and Host are
// forwarded byte for byte.
func (r *request) rewrite(p *httputil.ProxyRequest) {
	in, out := p.In, p.Out
	out.URL.Scheme = "http"
	out.URL.Opaque = rawPath(in.RequestURI)
	if out.URL.Opaque == "" {
		out.URL.RawPath = escapedPath(in.URL)
	}
	out.URL.RawQuery = in.URL.RawQuery
	out.Trailer = in.Trailer // must be the same map: its values are set after the body was read

	if router.UpgradeHidesRequests(out.Header.Get("Upgrade")) {
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}

	r.filterHeaders(out.Header)
	r.setForwardedHeaders(in, out)
	if out.Header["X-Request-Start"] == nil {
		out.Header["X-Request-Start"] = []string{strconv.FormatInt(time.Now().UnixMilli(), 10)}
	}
	r.id = out.Header.Get("X-Request-Id")
	if r.id == "" || len(r.id) > router.MaxRequestID {
		r.id = string(router.AppendRequestID(nil))
		out.Header["X-Request-Id"] = []string{r.id}
	}
	if r.Policy != nil {
		r.Policy.RequestHeaders.Apply(out.Header)
	}
	r.addressToInstance(out)
}

// rawPath returns the path as sent in the request line, or "" if the path can't be used as an opaque URL.
func rawPath(target string) string {
	if !strings.HasPrefix(target, "/") || strings.HasPrefix(target, "//") {
		return ""
	}
	path, _, _ := strings.Cut(target, "?")
	return path
}

// escapedPath returns the path of u with the escapes that the client sent. URL.EscapedPath loses them, and with
// that encoded slashes, if the path also has characters that need escaping.
func escapedPath(u *url.URL) string {
	if escaped := u.EscapedPath(); u.RawPath == "" || u.RawPath == escaped {
		return escaped
	}
	parts := strings.Split(u.RawPath, "%")
	for i, part := range parts {
		parts[i] = (&url.URL{Path: part}).EscapedPath()
	}
	return strings.Join(parts, "%")
}

// addressToInstance sets the address and the headers that depend on the instance.
func (r *request) addressToInstance(out *http.Request) {
	out.URL.Host = r.Backend.Addr
	out.Header["X-Cf-Applicationid"] = []string{r.Backend.App}
	out.Header["X-Cf-Instanceid"] = []string{r.Backend.Instance}
	out.Header["X-Cf-Instanceindex"] = []string{strconv.Itoa(r.Backend.Index)}
}

// readdress returns a copy of the request for a new instance. The original must
// not be modified, because the failed attempt may still read it.
func (r *request) readdress(out *http.Request) *http.Request {
	next := out.WithContext(out.Context())
	u := *out.URL
	next.URL = &u
	next.Header = out.Header.Clone()
	r.addressToInstance(next)
	return next
}

// modifyResponse is called when an instance has responded.
func (r *request) modifyResponse(res *http.Response) error {
	r.Status = res.StatusCode
	r.SetKind(responseKind(res))
	if r.Policy != nil {
		r.Policy.ResponseHeaders.Apply(res.Header)
		r.EachAddedHeader(res.Header.Add)
	}
	if len(res.Trailer) > 0 && r.in.ProtoMajor == 1 { // HTTP/1 only allows trailers in chunked bodies
		res.Header.Del("Content-Length")
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		r.closeIfUploading(res.Header)
	}
	if res.ProtoMajor == 2 && r.isUploading() {
		res.Body = earlyBody{res.Body}
	}
	r.timers.responseStarted(res)
	return nil
}

func responseKind(res *http.Response) router.RequestKind {
	switch {
	case res.StatusCode == http.StatusSwitchingProtocols:
		return router.WebSocket
	case router.IsEventStream(res.Header.Get("Content-Type")):
		return router.EventStream
	}
	return router.Download
}

// handleProxyError is called when no instance has responded.
func (r *request) handleProxyError(w http.ResponseWriter, _ *http.Request, err error) {
	if r.timers.expired() {
		err = os.ErrDeadlineExceeded
	}
	errResp := router.UpstreamError(err)
	if refused, ok := errors.AsType[refusal](err); ok {
		errResp = refused.response
	}
	if r.in.Context().Err() != nil {
		errResp = &router.ErrorResponse{
			Status:  router.StatusClientClosedRequest,
			Cause:   "client_gone",
			Message: "the client disconnected before the response",
		}
	}
	r.respondError(w, errResp)
}

// logAccess ends the request.
func (r *request) logAccess() {
	a := r.Finish()
	in := r.in
	if a == nil {
		return
	}

	a.Method = in.Method
	a.Host = in.Host
	a.Target = in.RequestURI
	a.Proto = in.Proto
	a.BytesSent = -1
	a.UserAgent = in.UserAgent()
	a.Referer = in.Referer()
	a.ForwardedFor = in.Header.Get("X-Forwarded-For")
	a.ID = r.id
	a.Client = requestHeader{r}.ClientIP().String()
	r.Router.OnAccess(a)
}
