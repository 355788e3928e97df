package http1

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"time"
	"unsafe"

	"lattice/router"
	"lattice/router/http1/message"
)

// routeRequest finds the route of the current request.
func (c *clientConn) routeRequest() *router.ErrorResponse {
	if string(c.req.Method) == "CONNECT" {
		return &router.ErrorResponse{
			Status:  http.StatusBadRequest,
			Cause:   "connect_refused",
			Message: "CONNECT is not supported: the router does not open tunnels to other hosts",
		}
	}
	if errResp := c.normalizeTarget(); errResp != nil {
		return errResp
	}
	if len(c.req.Host) == 0 {
		return &router.ErrorResponse{Status: http.StatusBadRequest, Cause: "empty_host", Message: "the request has no Host header: send one"}
	}

	path, _, _ := bytes.Cut(c.req.Target, []byte("?"))
	target := router.Target{
		HTTPS:   c.server.scheme == "https",
		Host:    unsafeString(c.req.Host),
		Path:    unsafeString(path),
		RawPath: unsafeString(path),
	}
	target.Method = unsafeString(c.req.Method)
	target.Local = c.local

	if bytes.IndexByte(path, '%') >= 0 {
		plain, err := url.PathUnescape(string(path))
		if err != nil {
			return &router.ErrorResponse{
				Status:  http.StatusBadRequest,
				Cause:   "bad_request",
				Message: "the request path has a % that is not followed by two hexadecimal digits",
			}
		}
		target.Path = plain
	}

	if f := c.req.Get(message.AppInstance); f != nil {
		target.WantsInstance = true
		target.Instance = unsafeString(f.Value)
	}

	if e := c.req.Get(message.Expect); e != nil && c.req.Minor == 1 {
		if !message.EqualFold(e.Value, "100-continue") {
			return &router.ErrorResponse{
				Status:  http.StatusExpectationFailed,
				Cause:   "bad_request",
				Message: "the only supported expectation is 100-continue",
			}
		}
		c.body.expectContinue = c.req.HasBody()
	}
	return c.proxyReq.FindRoute(target)
}

// normalizeTarget splits a full URL in the request line into c.req.Host and
// c.req.Target. Its host takes precedence over the Host header.
func (c *clientConn) normalizeTarget() *router.ErrorResponse {
	t := c.req.Target
	if t[0] == '/' || (string(t) == "*" && string(c.req.Method) == "OPTIONS") {
		return nil
	}

	scheme, rest, ok := bytes.Cut(t, []byte("://"))
	if ok && (message.EqualFold(scheme, "http") || message.EqualFold(scheme, "https")) {
		end := bytes.IndexAny(rest, "/?#")
		if end < 0 {
			end = len(rest)
		}
		if end > 0 && message.IsHost(rest[:end]) {
			c.req.Host = rest[:end]
			c.req.Target = rest[end:]
			if end == len(rest) || rest[end] != '/' {
				c.req.Target = append([]byte("/"), rest[end:]...)
			}
			return nil
		}
	}

	return &router.ErrorResponse{
		Status:  http.StatusBadRequest,
		Cause:   "bad_request",
		Message: "the request target is neither a path nor a URL",
	}
}

// unsafeString returns b as a string without copying it. The string is valid until
// b is modified, which in this package means until the end of the current request.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// appendRequestHead appends the part of the request head that is the same for all
// instances. appendInstanceHeaders completes it. Path and query are forwarded byte
// for byte.
func (c *clientConn) appendRequestHead(out []byte) []byte {
	out = append(out, c.req.Method...)
	out = append(out, ' ')
	out = append(out, c.req.Target...)
	out = append(out, " HTTP/1.1\r\nHost: "...)
	out = append(out, c.req.Host...)
	out = append(out, "\r\n"...)
	var hasID, hasStart, trailers bool

	var rules *router.HeaderRules
	if c.proxyReq.Policy != nil {
		rules = c.proxyReq.Policy.RequestHeaders
	}

	for i := range c.req.Fields {
		f := &c.req.Fields[i]
		if rules != nil && rules.Removes(f.Name) {
			continue
		}

		switch f.ID {
		case message.Other:
			value, forward := c.proxyReq.FilterHeader(unsafeString(f.Name), unsafeString(f.Value), c.trustedPeer)
			if forward && !c.req.IsHopByHop(f) {
				out = appendField(out, unsafeString(f.Name), value)
			}
			continue
		case message.UserAgent, message.Referer, message.AppInstance,
			message.IdempotencyKey, message.Date, message.ContentLength, message.ContentType:
		case message.RequestID:
			if hasID || len(f.Value) == 0 || len(f.Value) > router.MaxRequestID {
				continue
			}
			hasID = true
			c.requestID = append(c.requestID[:0], f.Value...)
		case message.RequestStart:
			if !c.trustedPeer {
				continue
			}
			hasStart = true
		case message.Trailer:
			if !c.req.Chunked {
				continue
			}
		case message.Expect:
			if !c.body.expectContinue {
				continue
			}
		case message.TE:
			trailers = trailers || bytes.Contains(bytes.ToLower(f.Value), []byte("trailers"))
			continue
		default:
			continue
		}
		out = appendHeader(out, f)
	}

	if trailers {
		out = append(out, "Te: trailers\r\n"...)
	}
	if !rules.Removes([]byte(router.RealIPHeader)) {
		out = c.appendRealIP(out)
	}
	out = rules.AppendTo(out)
	return c.appendRouterHeaders(out, hasID, hasStart)
}

func appendHeader(out []byte, f *message.Field) []byte {
	return appendField(out, unsafeString(f.Name), unsafeString(f.Value))
}

func appendField(out []byte, name, value string) []byte {
	out = append(out, name...)
	out = append(out, ": "...)
	out = append(out, value...)
	return append(out, "\r\n"...)
}

// appendRouterHeaders appends the headers that the router adds. hasID and hasStart
// tell whether the client sent X-Request-Id and X-Request-Start.
func (c *clientConn) appendRouterHeaders(out []byte, hasID, hasStart bool) []byte {
	if c.req.Chunked {
		out = append(out, "Transfer-Encoding: chunked\r\n"...)
	}
	if u := c.upgradeHeader(); u != nil {
		out = append(out, "Connection: Upgrade\r\n"...)
		out = appendHeader(out, u)
	}

	out = c.appendForwardedHeaders(out)
	if !hasStart {
		out = append(out, "\r\nX-Request-Start: "...)
		out = strconv.AppendInt(out, time.Now().UnixMilli(), 10)
	}

	if !hasID {
		out = append(out, "\r\nX-Request-Id: "...)
		if len(c.requestID) == 0 { // otherwise it is a retry
			c.requestID = router.AppendRequestID(c.requestID)
		}
		out = append(out, c.requestID...)
	}
	return append(out, "\r\n"...)
}

// appendInstanceHeaders appends the headers that identify the instance, and the
// empty line that ends the head.
func (c *clientConn) appendInstanceHeaders(out []byte) []byte {
	b := c.proxyReq.Backend
	out = append(out, "X-Cf-Applicationid: "...)
	out = append(out, b.App...)
	out = append(out, "\r\nX-Cf-Instanceid: "...)
	out = append(out, b.Instance...)
	out = append(out, "\r\nX-Cf-Instanceindex: "...)
	out = strconv.AppendInt(out, int64(b.Index), 10)
	return append(out, "\r\n\r\n"...)
}

// upgradeHeader returns the Upgrade header, or nil if the request may not switch
// protocols. Requests with a body can't be upgraded, and an upgrade to HTTP/2 would
// hide all further requests from the router.
func (c *clientConn) upgradeHeader() *message.Field {
	if !c.req.Upgrade || c.req.HasBody() || c.req.Minor == 0 {
		return nil
	}
	u := c.req.Get(message.Upgrade)
	if u == nil || router.UpgradeHidesRequests(unsafeString(u.Value)) {
		return nil
	}
	return u
}
