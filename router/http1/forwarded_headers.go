package http1

import (
	"bytes"
	"net/netip"
	"strings"

	"lattice/router"
	"lattice/router/http1/message"
)

// appendForwardedHeaders appends X-Forwarded-For, -Host, -Proto and Forwarded,
// without the final line ending.
func (c *clientConn) appendForwardedHeaders(out []byte) []byte {
	host := c.req.Host
	scheme := c.server.scheme
	out = append(out, "X-Forwarded-For: "...)
	if c.trustedPeer {
		out = c.appendHeaderValues(out, message.ForwardedFor)
		if f := c.req.Get(message.ForwardedHost); f != nil {
			host = f.Value
		}
		if f := c.req.Get(message.ForwardedProto); f != nil {
			scheme = unsafeString(f.Value)
		}
	}

	out = append(out, c.peerIP...)
	out = append(out, "\r\nX-Forwarded-Host: "...)
	out = append(out, host...)
	out = append(out, "\r\nX-Forwarded-Proto: "...)
	out = append(out, scheme...)
	out = append(out, "\r\nForwarded: "...)
	if c.trustedPeer {
		out = c.appendHeaderValues(out, message.Forwarded)
	}

	out = append(out, "for="...)
	out = append(out, c.forwardedNode...)
	out = append(out, `;host="`...)
	out = append(out, c.req.Host...)
	out = append(out, `";proto=`...)
	return append(out, c.server.scheme...)
}

// appendRealIP appends the header with the client's address.
func (c *clientConn) appendRealIP(out []byte) []byte {
	out = append(out, router.RealIPHeader+": "...)
	if c.trustedPeer {
		out = c.ClientIP().AppendTo(out)
	} else {
		out = append(out, c.peerIP...)
	}
	return append(out, "\r\n"...)
}

// appendHeaderValues appends the values of all headers with this ID, each
// followed by a comma.
func (c *clientConn) appendHeaderValues(out []byte, id message.HeaderID) []byte {
	for i := range c.req.Fields {
		if f := &c.req.Fields[i]; f.ID == id && len(bytes.TrimSpace(f.Value)) > 0 {
			out = append(out, f.Value...)
			out = append(out, ", "...)
		}
	}
	return out
}

// clientConn implements router.RequestInfo.

func (c *clientConn) HeaderValues(name string) (all []string) {
	for i := range c.req.Fields {
		if f := &c.req.Fields[i]; len(f.Name) == len(name) && strings.EqualFold(unsafeString(f.Name), name) {
			all = append(all, string(f.Value))
		}
	}
	return all
}

func (c *clientConn) Peer() netip.Addr { return c.peer }

func (c *clientConn) ClientIP() netip.Addr {
	if !c.trustedPeer {
		return c.peer
	}
	return c.router.ClientBehindProxies(c.peer, c.HeaderValues("X-Forwarded-For"))
}

func (c *clientConn) IsHTTPS() bool {
	return c.server.scheme == "https" || (c.trustedPeer && router.FirstHeader(c, "X-Forwarded-Proto") == "https")
}

func (c *clientConn) RequestURI() string { return string(c.req.Target) }
