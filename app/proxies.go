package app

import (
	"net/netip"
	"slices"
	"strings"
)

// Names that stand for the networks of proxies.
const (
	localProxy      = "localhost"
	cloudflareProxy = "cloudflare"
)

// namedProxies has Cloudflare's networks as https://www.cloudflare.com/ips/ lists them.
var namedProxies = map[string][]netip.Prefix{
	localProxy: mustParsePrefixes("127.0.0.0/8 ::1/128"),
	cloudflareProxy: mustParsePrefixes(`103.21.244.0/22 103.22.200.0/22 103.31.4.0/22 104.16.0.0/13 104.24.0.0/14 108.162.192.0/18
		131.0.72.0/22 141.101.64.0/18 162.158.0.0/15 172.64.0.0/13 173.245.48.0/20 188.114.96.0/20 190.93.240.0/20 197.234.240.0/22
		198.41.128.0/17 2400:cb00::/32 2405:8100::/32 2405:b500::/32 2606:4700::/32 2803:f800::/32 2a06:98c0::/29 2c0f:f248::/32`),
}

// sharedAddresses is where VPNs such as Tailscale have their machines; see RFC 6598.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

func mustParsePrefixes(text string) (all []netip.Prefix) {
	for field := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParsePrefix(field))
	}
	return all
}

// Proxies are the proxies that all routers of a cluster trust. The zero value has none.
type Proxies struct {
	names    []string
	networks []netip.Prefix
}

// ParseProxies reads a comma-separated list of addresses, networks, and the words localhost and cloudflare. Errors are ErrInvalid.
func ParseProxies(text string) (p Proxies, _ error) {
	for name := range strings.FieldsFuncSeq(strings.ToLower(text), func(c rune) bool { return c == ',' || c == ' ' }) {
		networks := namedProxies[name]
		if networks == nil {
			network, err := ParsePrefix(name)
			if err != nil {
				return Proxies{}, Invalid("%s isn't an IP address, a network such as 10.0.0.0/8, localhost or cloudflare", quote(name))
			}
			networks = []netip.Prefix{network}
		}

		p.names = append(p.names, name)
		p.networks = append(p.networks, networks...)
	}
	return p, nil
}

// Networks returns the networks of all proxies. The caller must not modify them.
func (p Proxies) Networks() []netip.Prefix { return p.networks }

// String returns the text for ParseProxies.
func (p Proxies) String() string { return strings.Join(p.names, ",") }

const proxiesCommand = "cluster set --proxies "

// CommandToTrust returns the arguments of the ltc command that adds a proxy to p.
func (p Proxies) CommandToTrust(name string) string {
	return proxiesCommand + strings.Join(append(slices.Clip(p.names), name), ",")
}

// IsProxiesCommand reports whether CommandToTrust may have returned a text.
func IsProxiesCommand(text string) bool {
	list, ok := strings.CutPrefix(text, proxiesCommand)
	p, err := ParseProxies(list)
	return ok && err == nil && p.String() == list && list != ""
}

// ProxyName returns the word for ParseProxies that goes on covering a proxy at peer when its address changes. containers is the private
// network.
func ProxyName(peer netip.Addr, containers netip.Prefix) string {
	for _, name := range []string{localProxy, cloudflareProxy} {
		if isNamedProxy(name, peer) {
			return name
		}
	}
	if containers.Contains(peer) {
		return containers.String()
	}
	return peer.String()
}

// IsLikelyProxy reports whether an address is on this machine, in a private network, or at Cloudflare.
func IsLikelyProxy(peer netip.Addr) bool {
	return peer.IsLoopback() || peer.IsPrivate() || sharedAddresses.Contains(peer) || isNamedProxy(cloudflareProxy, peer)
}

func isNamedProxy(name string, peer netip.Addr) bool {
	return slices.ContainsFunc(namedProxies[name], func(n netip.Prefix) bool { return n.Contains(peer) })
}
