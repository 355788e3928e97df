package http1

import (
	"strconv"

	"lattice/router"
	"lattice/router/http1/message"
)

// bodyFraming is how the end of a response body is determined.
type bodyFraming uint8

const (
	framingNone    bodyFraming = iota // there is no body
	framingLength                     // Content-Length
	framingChunked                    // Transfer-Encoding: chunked
	framingClose                      // the instance closes the connection
)

// responseFraming returns the framing of the response to the current request.
func (c *clientConn) responseFraming(res *message.Head) bodyFraming {
	switch {
	case string(c.req.Method) == "HEAD", res.Status == 204, res.Status == 304:
		return framingNone
	case res.Chunked:
		return framingChunked
	case res.ContentLength >= 0:
		return framingLength
	}
	return framingClose
}

// upstreamReusable reports whether the upstream connection can be reused after the response. Reuse is unsafe after a
// response with both Content-Length and chunks, because the end is ambiguous.
func upstreamReusable(res *message.Head) bool {
	if res.Close || (res.Chunked && res.ContentLength >= 0) {
		return false
	}
	return res.Minor == 1 || res.KeepAlive
}

// appendResponseHead appends the status line and the headers that are forwarded to
// the client. appendFramingHeaders completes the head.
func (c *clientConn) appendResponseHead(out []byte, res *message.Head) []byte {
	out = append(out, "HTTP/1.1 "...)
	out = strconv.AppendInt(out, int64(res.Status), 10)
	out = append(out, ' ')
	out = append(out, res.Reason...)
	out = append(out, "\r\n"...)
	hasDate := res.Status < 200

	var rules *router.HeaderRules
	if c.proxyReq.Policy != nil {
		rules = c.proxyReq.Policy.ResponseHeaders
	}

	for i := range res.Fields {
		f := &res.Fields[i]
		if rules != nil && rules.Removes(f.Name) {
			continue
		}

		switch f.ID {
		case message.Connection, message.ContentLength, message.TransferEncoding, message.KeepAlive, message.ProxyAuthenticate,
			message.ProxyAuthorization, message.ProxyConnection, message.TE, message.Upgrade:
			continue
		case message.Trailer:
			if !res.Chunked || c.req.Minor == 0 {
				continue
			}
		case message.Date:
			hasDate = true
		case message.Other:
			if res.IsHopByHop(f) {
				continue
			}
		}
		out = appendHeader(out, f)
	}

	if !hasDate {
		out = append(out, "Date: "...)
		out = append(out, c.server.date.String()...)
		out = append(out, "\r\n"...)
	}
	if c.proxyReq.Policy != nil && res.Status >= 200 {
		out = c.appendPolicyHeaders(out, rules)
	}
	return out
}

// appendPolicyHeaders appends the headers that the route's options add.
func (c *clientConn) appendPolicyHeaders(out []byte, rules *router.HeaderRules) []byte {
	out = rules.AppendTo(out)
	c.proxyReq.EachAddedHeader(func(name, value string) { out = appendField(out, name, value) })
	return out
}

// appendFramingHeaders appends Content-Length or Transfer-Encoding, Connection, and
// the empty line that ends the head.
func (c *clientConn) appendFramingHeaders(out []byte, res *message.Head, framing bodyFraming, keepAlive bool) []byte {
	if res.ContentLength >= 0 && (framing == framingLength || (framing == framingNone && res.Status != 204 && !res.Chunked)) {
		out = append(out, "Content-Length: "...)
		out = strconv.AppendInt(out, res.ContentLength, 10)
		out = append(out, "\r\n"...)
	}
	if c.req.Minor == 1 && (framing == framingChunked || framing == framingClose) {
		out = append(out, "Transfer-Encoding: chunked\r\n"...)
	}

	switch {
	case !keepAlive:
		out = append(out, "Connection: close\r\n"...)
	case c.req.Minor == 0:
		out = append(out, "Connection: keep-alive\r\n"...)
	}
	return append(out, "\r\n"...)
}

// minSpliceSize is the number of remaining body bytes above which splicing is faster
// than copying.
const minSpliceSize = 16 << 10
