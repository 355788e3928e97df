package app

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxIdleTimeout is the upper limit of PortRoute.IdleTimeout.
const MaxIdleTimeout = 7 * 24 * time.Hour

// A Transport is the protocol of a PortRoute.
type Transport string

// Transports of a PortRoute. In files, TCP can also be written as "tcp".
const (
	TCP Transport = ""
	UDP Transport = "udp"
)

func (t Transport) String() string {
	if t == TCP {
		return "TCP"
	}
	return strings.ToUpper(string(t))
}

// A PortRoute forwards a port of the routers to a port of an app.
type PortRoute struct {
	// ExternalPort is the routers' port. Apps can share a port only if all routes on the port have an SNI. If 0, the
	// brain fills in a free port.
	ExternalPort int `json:"external"`

	Port     int       `json:"port,omitempty"` // 0: the primary port; for UDP, the same as ExternalPort
	Protocol Transport `json:"protocol,omitempty"`

	// LastExternalPort and LastPort turn the route into a range, in which each external port is forwarded to the app's
	// port at the same offset. With PerInstance, LastExternalPort alone limits the ports that the brain chooses from. 0
	// means a single port.
	LastExternalPort int `json:"last_external,omitempty"`
	LastPort         int `json:"last_port,omitempty"` // the end of the range that Port begins; 0: a single port

	// PerInstance gives each instance a separate port, which the brain chooses and stores in ChosenPorts.
	PerInstance bool `json:"per_instance,omitempty"`
	Index       int  `json:"index,omitempty"` // of the instance; only in ChosenPorts

	// Passthrough applies to the ports of the HTTP router. The app gets all connections unchanged, except connections
	// for hosts that have a route, and no other app can have the port.
	Passthrough bool `json:"passthrough,omitempty"`

	// Address limits the route to a single address of the routers' machines, such as 127.0.0.1. Routers without that
	// address don't open the port. The zero value means all addresses, but see LocalByDefault.
	Address netip.Addr `json:"address,omitzero"`

	// AllAddresses stands for the address 0.0.0.0: the user has asked to open the port to the network, whatever is behind it.
	AllAddresses bool `json:"all_addresses,omitempty"`

	// LocalByDefault means that the user has named no address, and that Lattice has chosen 127.0.0.1. It does so for a new port of a
	// database, and for a port that would begin to bypass the password or the allow list of a route.
	LocalByDefault bool `json:"local_by_default,omitempty"`

	// SNI selects TLS connections by the server name that the client
	// requests, in lower case; "*.x.y" matches all names below x.y. Routes
	// with different names can share a port. Empty: all connections of the
	// port.
	SNI string `json:"sni,omitempty"`

	ProxyProtocol bool `json:"proxy_protocol,omitempty"` // send a PROXY protocol v2 header to the app; only for TCP

	// IdleTimeout closes connections without traffic after this time. 0 means
	// never for TCP, and for UDP two minutes, or half a minute if the client
	// sends only for a moment, such as a DNS question.
	IdleTimeout Duration `json:"idle_timeout,omitempty"`
}

// NoSuchAddress is the problem of a route whose address no router's machine has.
const NoSuchAddress = "no router's machine has this address: use another one, or 0.0.0.0 for all addresses"

// A PortAddress is the public address of a PortRoute.
type PortAddress struct {
	Address  string    `json:"address"` // host:port, or host:first-last
	Protocol Transport `json:"protocol,omitempty"`
	SNI      string    `json:"sni,omitempty"`     // server name that clients must request with TLS
	Port     int       `json:"port,omitempty"`    // of the app; 0: the primary port
	Problem  string    `json:"problem,omitempty"` // why the address is unavailable
	Warning  string    `json:"warning,omitempty"` // which clients the app doesn't see with their own address
}

// ParsePortRoute parses
// [ADDRESS:]EXTERNAL[:PORT][,sni=NAME][,proxy-protocol][,idle-timeout=TIME][,per-instance][,passthrough], where
// EXTERNAL may be auto, and both may be ranges such as 7000-7010. Errors are ErrInvalid.
func ParsePortRoute(protocol Transport, text string) (PortRoute, error) {
	wrong := func() (PortRoute, error) {
		return PortRoute{}, Invalid("invalid %s route %s: use [ADDRESS:]EXTERNAL[:PORT], such as 5432, "+
			"5433:5432, auto:5432 or 127.0.0.1:5432:5432, and options such as ,idle-timeout=1h",
			protocol, quote(text))
	}

	ports, options, _ := strings.Cut(text, ",")
	r := PortRoute{Protocol: protocol}
	var err error
	if i := strings.IndexAny(ports, ".]"); i >= 0 { // it begins with an address
		at, rest, _ := strings.Cut(ports[i:], ":")
		if r.Address, err = netip.ParseAddr(strings.Trim(ports[:i]+at, "[]")); err != nil {
			return wrong()
		}
		ports = rest
	}

	external, port, named := strings.Cut(ports, ":")
	if external != "auto" {
		if r.ExternalPort, r.LastExternalPort, err = parsePortSpan(external); err != nil {
			return wrong()
		}
	}

	if named {
		if r.Port, r.LastPort, err = parsePortSpan(port); err != nil || r.Port == 0 {
			return wrong()
		}
	} else if r.LastExternalPort != 0 {
		r.Port = r.ExternalPort
		r.LastPort = r.LastExternalPort
	}

	for option := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		switch {
		case options == "":
		case option == "proxy-protocol":
			r.ProxyProtocol = true
		case option == "per-instance":
			r.PerInstance = true
		case option == "passthrough":
			r.Passthrough = true
		case option == "local-by-default":
			r.LocalByDefault = true
		case key == "sni" && value != "":
			r.SNI = strings.ToLower(value)
		case key == "idle-timeout":
			if err := r.IdleTimeout.UnmarshalText([]byte(value)); err != nil {
				return PortRoute{}, err
			}
		default:
			return wrong()
		}
	}

	return r.withDefaults(), nil
}

// parsePortSpan parses PORT or FIRST-LAST. last is 0 for a single port.
func parsePortSpan(text string) (first, last int, err error) {
	from, to, isRange := strings.Cut(text, "-")
	if first, err = strconv.Atoi(from); err == nil && isRange && to != from {
		last, err = strconv.Atoi(to)
	}
	return first, last, err
}

// portSpanText is the opposite of parsePortSpan.
func portSpanText(first, last int) string {
	if last == 0 {
		return strconv.Itoa(first)
	}
	return strconv.Itoa(first) + "-" + strconv.Itoa(last)
}

// Size returns how many ports of the app r forwards to.
func (r PortRoute) Size() int { return max(1, r.LastPort-r.Port+1) }

// Covers reports whether port is among r's external ports.
func (r PortRoute) Covers(port int) bool {
	return r.ExternalPort <= port && port <= max(r.ExternalPort, r.LastExternalPort)
}

// ExternalPorts returns the external port or range as text, such as 5432 or 7000-7010.
func (r PortRoute) ExternalPorts() string { return portSpanText(r.ExternalPort, r.LastExternalPort) }

// withDefaults returns r in the form in which routes are compared.
func (r PortRoute) withDefaults() PortRoute {
	if r.Protocol == "tcp" {
		r.Protocol = TCP
	}
	if r.Protocol == UDP && r.Port == 0 {
		r.Port = r.ExternalPort
	}
	r.Address = r.Address.Unmap()
	if r.Address.IsValid() && r.Address.IsUnspecified() {
		r.Address = netip.Addr{}
		r.AllAddresses = true
	}
	r.AllAddresses = r.AllAddresses && !r.Address.IsValid()
	r.LocalByDefault = r.LocalByDefault && r.Address.IsLoopback()
	return r
}

// Options returns the options in the syntax of ParsePortRoute.
func (r PortRoute) Options() []string {
	var all []string
	if r.SNI != "" {
		all = append(all, "sni="+r.SNI)
	}
	if r.ProxyProtocol {
		all = append(all, "proxy-protocol")
	}
	if r.IdleTimeout != 0 {
		all = append(all, "idle-timeout="+r.IdleTimeout.String())
	}
	if r.PerInstance {
		all = append(all, "per-instance")
	}
	if r.Passthrough {
		all = append(all, "passthrough")
	}
	if r.LocalByDefault {
		all = append(all, "local-by-default")
	}
	return all
}

// ConflictsWith reports whether r and o can't be used at the same time.
func (r PortRoute) ConflictsWith(o PortRoute) bool {
	return r.Protocol == o.Protocol && (r.Covers(o.ExternalPort) || o.Covers(r.ExternalPort)) &&
		(!r.Address.IsValid() || !o.Address.IsValid() || r.Address == o.Address) &&
		(r.SNI == "" || r.SNI == o.SNI || o.SNI == "")
}

// Endpoint returns the external port in the usual notation, such as 5432, 53/udp or 127.0.0.1:5432.
func (r PortRoute) Endpoint() string { return r.external() + r.protocolSuffix() }

func (r PortRoute) external() string {
	text := "auto"
	if r.ExternalPort != 0 {
		text = r.ExternalPorts()
	}
	if r.Address.IsValid() {
		text = net.JoinHostPort(r.Address.String(), text)
	}
	return text
}

func (r PortRoute) protocolSuffix() string {
	if r.Protocol == TCP {
		return ""
	}
	return "/" + string(r.Protocol)
}

// String returns r in the syntax of ParsePortRoute, with /udp after the ports of
// a UDP route.
func (r PortRoute) String() string {
	text := r.external()
	if r.AllAddresses {
		text = "0.0.0.0:" + text
	}
	if r.Port != 0 {
		text += ":" + portSpanText(r.Port, r.LastPort)
	}
	return strings.Join(append([]string{text + r.protocolSuffix()}, r.Options()...), ",")
}

func (p *problems) portRoutes(a App) {
	if len(a.PortRoutes) > MaxRoutes {
		p.add("too many TCP and UDP routes: %d (maximum %d)", len(a.PortRoutes), MaxRoutes)
		return
	}

	for i, r := range a.PortRoutes {
		what := "the " + r.Protocol.String() + " route " + quote(r.String())
		if r.ExternalPort < 0 || r.ExternalPort > 65535 {
			p.add("%s has an invalid port %d: ports are 1 to 65535; use 0 or auto for any free port", what, r.ExternalPort)
		}

		switch {
		case r.Protocol != TCP:
			p.udpRoute(what, r)
		case r.LastPort != 0: // too many to be among the app's ports
			p.targetPort(what, r.Port, nil)
		default:
			p.targetPort(what, r.Port, a.Ports)
		}

		p.portRange(what, r)
		if r.IdleTimeout < 0 || time.Duration(r.IdleTimeout) > MaxIdleTimeout {
			p.add("the idle timeout of %s must be from 0s to %s", what, MaxIdleTimeout)
		}
		if r.Address.Zone() != "" {
			p.add("%s has an address with a zone: use another address", what)
		}
		if r.SNI != "" && (!IsHostname(strings.TrimPrefix(r.SNI, "*.")) || len(r.SNI) > MaxHostBytes) {
			p.add("%s has an invalid sni name: use a lower-case host name such as db.example.com or *.example.com", what)
		}

		conflicts := func(o PortRoute) bool { return !o.PerInstance && r.ConflictsWith(o) }
		if r.ExternalPort != 0 && !r.PerInstance && slices.ContainsFunc(a.PortRoutes[:i], conflicts) {
			p.add("%s uses the same port as another one of the app: choose another port, or give each route its own sni", what)
		}
	}
}

func (p *problems) portRange(what string, r PortRoute) {
	wrong := func(first, last int) bool { return last != 0 && (first < 1 || last <= first || last > 65535) }
	several := r.LastPort != 0 || r.LastExternalPort != 0 || r.PerInstance
	switch {
	case wrong(r.ExternalPort, r.LastExternalPort) || wrong(r.Port, r.LastPort):
		p.add("%s has an invalid range: write the lower port first, and use ports from 1 to 65535", what)
	case !r.PerInstance && max(1, r.LastExternalPort-r.ExternalPort+1) != r.Size():
		p.add("%s has ranges of different sizes: use as many external ports as ports of the app, or add per-instance", what)
	case r.Index != 0:
		p.add("%s has an index, which only the brain sets: remove it", what)
	case several && (r.SNI != "" || r.Passthrough):
		p.add("%s has sni or passthrough, which only work with a single port: remove them", what)
	case r.Passthrough && (r.Protocol != TCP || r.ExternalPort == 0 || r.SNI != "" || r.ProxyProtocol):
		p.add("%s has passthrough, which is for the TCP ports of the HTTP router, without sni and proxy-protocol: remove it", what)
	}
}

func (p *problems) udpRoute(what string, r PortRoute) {
	switch {
	case r.Protocol != UDP:
		p.add("%s has an unknown protocol: use tcp or udp", what)
	case r.Port == 0:
		p.add("%s has no port of the app: add it, as in auto:53", what)
	case r.SNI != "" || r.ProxyProtocol:
		p.add("%s has sni or proxy-protocol, which only work with TCP: remove them", what)
	}
	p.targetPort(what, r.Port, nil)
}

// ErrPortInUse is returned when the port of a PortRoute is taken.
var ErrPortInUse = fmt.Errorf("port in use: %w", ErrInvalid)

// A PortInUse is a port of a router's machine that another program has.
type PortInUse struct {
	Port     int       `json:"port"`
	Protocol Transport `json:"protocol,omitempty"`

	// Address is the address that the program has bound; 0.0.0.0 means all addresses. The zero value only affects
	// routes to all addresses, and means that too few addresses are left for such a route.
	Address netip.Addr `json:"address,omitzero"`

	By string `json:"by,omitempty"` // the program; empty: not known
}

// Compare orders ports by number.
func (u PortInUse) Compare(o PortInUse) int {
	return cmp.Or(cmp.Compare(u.Port, o.Port), cmp.Compare(u.Protocol, o.Protocol), u.Address.Compare(o.Address))
}

// Blocks reports whether r can't be added because of u.
func (u PortInUse) Blocks(r PortRoute) bool {
	everywhere := u.Address.IsUnspecified() || (r.Size() > 1 && !r.Address.IsValid()) // a range isn't opened address by address
	return r.Covers(u.Port) && u.Protocol == r.Protocol && (u.Address == r.Address || everywhere)
}

// PortRoutesOf returns a copy of the PortRoutes with that protocol, or nil.
func (r Routing) PortRoutesOf(protocol Transport) (all []PortRoute) {
	for _, route := range r.PortRoutes {
		if route.Protocol == protocol {
			all = append(all, route)
		}
	}
	return all
}
