package app

import (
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
	// ExternalPort is the routers' port. Apps can share a port only if all
	// its routes have an SNI. 0 lets the brain choose a free port, which it
	// stores here.
	ExternalPort int `json:"external"`

	Port     int       `json:"port,omitempty"` // 0: the primary port; for UDP, the same as ExternalPort
	Protocol Transport `json:"protocol,omitempty"`

	// Address limits the route to one address of the routers' machines, such
	// as 127.0.0.1. Routers that don't have it don't open the port. The zero
	// value means all addresses.
	Address netip.Addr `json:"address,omitzero"`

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
const NoSuchAddress = "no router's machine has this address: use another one, or none for all addresses"

// A PortAddress is the public address of a PortRoute.
type PortAddress struct {
	Address  string    `json:"address"` // host:port
	Protocol Transport `json:"protocol,omitempty"`
	SNI      string    `json:"sni,omitempty"`     // server name that clients must request with TLS
	Port     int       `json:"port,omitempty"`    // of the app; 0: the primary port
	Problem  string    `json:"problem,omitempty"` // why it is unavailable
}

// ParsePortRoute parses
// [ADDRESS:]EXTERNAL[:PORT][,sni=NAME][,proxy-protocol][,idle-timeout=TIME], where
// EXTERNAL may be auto. Errors are ErrInvalid.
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
		if r.ExternalPort, err = strconv.Atoi(external); err != nil {
			return wrong()
		}
	}
	if named {
		if r.Port, err = strconv.Atoi(port); err != nil || r.Port == 0 {
			return wrong()
		}
	}
	for option := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		switch {
		case options == "":
		case option == "proxy-protocol":
			r.ProxyProtocol = true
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

// withDefaults returns r in the form in which routes are compared.
func (r PortRoute) withDefaults() PortRoute {
	if r.Protocol == "tcp" {
		r.Protocol = TCP
	}
	if r.Protocol == UDP && r.Port == 0 {
		r.Port = r.ExternalPort
	}
	if r.Address = r.Address.Unmap(); r.Address.IsValid() && r.Address.IsUnspecified() {
		r.Address = netip.Addr{}
	}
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
	return all
}

// ConflictsWith reports whether r and o can't be used at the same time.
func (r PortRoute) ConflictsWith(o PortRoute) bool {
	return r.Protocol == o.Protocol && r.ExternalPort == o.ExternalPort &&
		(!r.Address.IsValid() || !o.Address.IsValid() || r.Address == o.Address) &&
		(r.SNI == "" || r.SNI == o.SNI || o.SNI == "")
}

// Endpoint returns the external port as people write it, such as 5432, 53/udp or
// 127.0.0.1:5432.
func (r PortRoute) Endpoint() string { return r.external() + r.protocolSuffix() }

func (r PortRoute) external() string {
	text := "auto"
	if r.ExternalPort != 0 {
		text = strconv.Itoa(r.ExternalPort)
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
	if r.Port != 0 {
		text += ":" + strconv.Itoa(r.Port)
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
		if r.Protocol == TCP {
			p.targetPort(what, r.Port, a.Ports)
		} else {
			p.udpRoute(what, r)
		}
		if r.IdleTimeout < 0 || time.Duration(r.IdleTimeout) > MaxIdleTimeout {
			p.add("the idle timeout of %s must be from 0s to %s", what, MaxIdleTimeout)
		}
		if r.Address.Zone() != "" {
			p.add("%s has an address with a zone: use another address", what)
		}
		if r.SNI != "" && (!IsHostname(strings.TrimPrefix(r.SNI, "*.")) || len(r.SNI) > maxHostBytes) {
			p.add("%s has an invalid sni name: use a lower-case host name such as db.example.com or *.example.com", what)
		}
		if r.ExternalPort != 0 && slices.ContainsFunc(a.PortRoutes[:i], r.ConflictsWith) {
			p.add("%s uses the same port as another one of the app: choose another port, or give each route its own sni", what)
		}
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
