package router

import (
	"net"
	"net/netip"
	"strings"

	"lattice/app"
)

// SetContainerSources sets how the router recognizes containers. The change applies to new connections.
func (r *Router) SetContainerSources(s app.ContainerSources) { r.sources.Store(&s) }

// SetProxies sets the proxies that the whole cluster trusts, in addition to Options.TrustedProxies. They send no PROXY header.
func (r *Router) SetProxies(p app.Proxies) { r.proxies.Store(&p) }

// Proxies returns the last value of SetProxies.
func (r *Router) Proxies() app.Proxies { return *r.proxies.Load() }

// Peer returns the address at the other end of a client's connection. For a container on any cell, the result is always
// in the private network, so that a container is never mistaken for its machine.
func (r *Router) Peer(conn *net.TCPConn) net.Addr {
	peer := conn.RemoteAddr()
	if tcp, ok := peer.(*net.TCPAddr); ok {
		if from := r.sources.Load().Unmasked(tcp.AddrPort()); from != tcp.AddrPort() {
			return net.TCPAddrFromAddrPort(from)
		}
	}
	return peer
}

// IsContainer reports whether an address is in the private network.
func (r *Router) IsContainer(a netip.Addr) bool { return r.sources.Load().Range.Contains(a) }

// IsTrustedProxy reports whether a is the address of a trusted proxy. Headers such as X-Forwarded-For are
// only accepted from trusted proxies. A network such as 10.0.0.0/8 that happens to include the private network doesn't
// make the containers of all projects trusted.
func (r *Router) IsTrustedProxy(a netip.Addr) bool {
	return r.isProxyIn(r.TrustedProxies, a) || r.isProxyIn(r.proxies.Load().Networks(), a)
}

func (r *Router) isProxyIn(networks []netip.Prefix, a netip.Addr) bool {
	for _, n := range networks {
		if !n.Contains(a) {
			continue
		}
		if private := r.sources.Load().Range; !private.Contains(a) || n.Bits() >= private.Bits() {
			return true
		}
	}
	return false
}

// LimitedClient returns the client whose limit a connection from peer counts towards: peer, or the zero address for a trusted proxy.
func (r *Router) LimitedClient(peer netip.Addr) netip.Addr {
	peer = peer.Unmap().WithZone("")
	if r.IsTrustedProxy(peer) {
		return netip.Addr{}
	}
	return peer
}

// ExpectsProxyHeader reports whether connections from peer begin with a PROXY protocol header.
func (r *Router) ExpectsProxyHeader(peer netip.Addr) bool {
	if r.ProxyProtocol && len(r.TrustedProxies) == 0 {
		return !r.sources.Load().Range.Contains(peer)
	}
	return r.ProxyProtocol && r.isProxyIn(r.TrustedProxies, peer)
}

// ClientBehindProxies returns the address of the client: the last address in the X-Forwarded-For headers that is not a
// trusted proxy. peer is the address that is connected to the router.
func (r *Router) ClientBehindProxies(peer netip.Addr, fields []string) netip.Addr {
	for i := len(fields) - 1; i >= 0 && r.IsTrustedProxy(peer); i-- {
		rest := fields[i]
		for rest != "" && r.IsTrustedProxy(peer) {
			last := rest
			rest = ""
			if comma := strings.LastIndexByte(last, ','); comma >= 0 {
				rest, last = last[:comma], last[comma+1:]
			}

			a, ok := parseForwardedNode(strings.TrimSpace(last))
			if !ok {
				return peer // everything before it is untrusted
			}
			peer = a
		}
	}

	return peer
}

// parseForwardedNode parses an address with or without a port.
func parseForwardedNode(s string) (netip.Addr, bool) {
	if a, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return a.Unmap().WithZone(""), true
	}
	a, err := netip.ParseAddrPort(s)
	return a.Addr().Unmap().WithZone(""), err == nil
}

// FormatForwardedNode returns an address in the syntax of the Forwarded header.
func FormatForwardedNode(ip string) string {
	if strings.Contains(ip, ":") {
		return `"[` + ip + `]"`
	}
	return ip
}
