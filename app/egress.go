package app

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// MaxEgressRules is how many EgressRules a project can have.
const MaxEgressRules = 100

// An Egress limits where the containers of a project may connect to outside of the private
// network. Ports of Lattice and the metadata address of clouds are never allowed.
type Egress struct {
	Allow      []EgressRule `json:"allow"`                 // empty: nowhere
	LogRefused bool         `json:"log_refused,omitempty"` // refused TCP and UDP connections are in the apps' logs
}

// WithEgress returns p with the egress limit e. Rules that allow everything are stored as no limit.
func (p Project) WithEgress(e Egress) Project {
	p.Egress = &e
	if slices.ContainsFunc(e.Allow, func(r EgressRule) bool { return r.String() == anywhere }) {
		p.Egress = nil
	}
	return p
}

// anywhere is the destination of EgressRules for all addresses.
const anywhere = "any"

// An EgressRule allows outgoing connections. The text form is TO[:PORTS][/PROTOCOL], see ParseEgressRule.
type EgressRule struct {
	To       string // an IPv4 address, a network, FIRST-LAST, "any" or "public"
	Protocol string // tcp, udp or icmp; empty: all
	Ports    []PortRange
}

// A PortRange is an inclusive range of ports. An EgressRule without ranges covers all ports; a rule with ranges covers
// only TCP and UDP.
type PortRange struct{ First, Last uint16 }

// An AddrRange is an inclusive range of IPv4 addresses.
type AddrRange struct{ First, Last netip.Addr }

// publicNetworks matches Cloud Foundry's group of the same name: all but private and link-local addresses.
const publicNetworks = "0.0.0.0-9.255.255.255 11.0.0.0-169.253.255.255 " +
	"169.255.0.0-172.15.255.255 172.32.0.0-192.167.255.255 192.169.0.0-255.255.255.255"

// ParseEgressRule parses rules such as 192.168.1.0/24, 10.0.0.5:5432,6000-6010/tcp, public:443,
// any/icmp, and dns, which is any:53. Errors are ErrInvalid.
func ParseEgressRule(text string) (EgressRule, error) {
	wrong := func(why string) (EgressRule, error) {
		return EgressRule{}, Invalid("invalid rule %s: %s; "+
			"use an address, a network, any, public or dns, with ports and a protocol if needed, such as 10.0.0.0/8:5432/tcp",
			quote(text), why)
	}

	r := EgressRule{To: strings.ToLower(text)}
	if r.To == "dns" {
		r.To = "any:53"
	}
	if to, protocol, _ := strings.CutLast(r.To, "/"); slices.Contains([]string{"tcp", "udp", "icmp"}, protocol) {
		r.To, r.Protocol = to, protocol
	}

	to, ports, named := strings.Cut(r.To, ":")
	r.To = to
	if _, err := r.addresses(); err != nil {
		return wrong(quote(to) + " is not an IPv4 address or network")
	}

	for part := range strings.SplitSeq(ports, ",") {
		if !named {
			break
		}

		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}

		a, err1 := strconv.ParseUint(first, 10, 16)
		b, err2 := strconv.ParseUint(last, 10, 16)
		if err := cmp.Or(err1, err2); err != nil || a == 0 || a > b || r.Protocol == "icmp" || len(r.Ports) == MaxPorts {
			return wrong(quote(ports) + " are no ports")
		}
		r.Ports = append(r.Ports, PortRange{uint16(a), uint16(b)})
	}

	return r, nil
}

func (r EgressRule) String() string {
	text := r.To
	for i, p := range r.Ports {
		text += map[bool]string{true: ":", false: ","}[i == 0] + strconv.Itoa(int(p.First))
		if p.Last != p.First {
			text += "-" + strconv.Itoa(int(p.Last))
		}
	}

	if r.Protocol != "" {
		text += "/" + r.Protocol
	}
	return text
}

// MarshalText implements encoding.TextMarshaler.
func (r EgressRule) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *EgressRule) UnmarshalText(text []byte) (err error) {
	*r, err = ParseEgressRule(string(text))
	return err
}

// Addresses returns the addresses that r allows, in order.
func (r EgressRule) Addresses() []AddrRange {
	all, _ := r.addresses() // checked when it was parsed
	return all
}

func (r EgressRule) addresses() ([]AddrRange, error) {
	switch r.To {
	case anywhere:
		return []AddrRange{{netip.IPv4Unspecified(), netip.AddrFrom4([4]byte{255, 255, 255, 255})}}, nil
	case "public":
		var all []AddrRange
		for part := range strings.FieldsSeq(publicNetworks) {
			public, err := parseAddrRange(part)
			if err != nil {
				return nil, err
			}
			all = append(all, public)
		}
		return all, nil
	}

	one, err := parseAddrRange(r.To)
	return []AddrRange{one}, err
}

// parseAddrRange parses an IPv4 address, a network or FIRST-LAST.
func parseAddrRange(text string) (AddrRange, error) {
	if strings.Contains(text, "/") {
		p, err := netip.ParsePrefix(text)
		if err != nil || !p.Addr().Is4() {
			return AddrRange{}, Invalid("not an IPv4 network")
		}
		last := p.Masked().Addr().As4()
		for i := range last {
			last[i] |= byte(0xff >> min(8, max(0, p.Bits()-8*i)))
		}
		return AddrRange{p.Masked().Addr(), netip.AddrFrom4(last)}, nil
	}

	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		last = first
	}

	a, err1 := netip.ParseAddr(first)
	b, err2 := netip.ParseAddr(last)
	if err := cmp.Or(err1, err2); err != nil || !a.Is4() || !b.Is4() || b.Less(a) {
		return AddrRange{}, Invalid("not an IPv4 address")
	}
	return AddrRange{a, b}, nil
}

// Allows reports whether containers may connect to an address by a protocol, such as tcp. The port
// is 0 for protocols without ports.
func (e Egress) Allows(protocol string, to netip.AddrPort) bool {
	return slices.ContainsFunc(e.Allow, func(r EgressRule) bool {
		return (r.Protocol == "" || r.Protocol == protocol) &&
			(len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, func(p PortRange) bool { return p.First <= to.Port() && to.Port() <= p.Last })) &&
			slices.ContainsFunc(r.Addresses(), func(a AddrRange) bool { return !to.Addr().Less(a.First) && !a.Last.Less(to.Addr()) })
	})
}
