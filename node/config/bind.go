package config

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"lattice/app"
)

// A Binding says at which address other machines can connect to a brain's machine. The machine itself and its containers always can.
type Binding struct {
	// Address is a loopback address if no other machine can connect, and unspecified if they can at every address.
	Address netip.Addr `json:"address"`

	// IsDefault means that nobody has chosen the address, so a step that needs the network may open the cluster.
	IsDefault bool `json:"is_default,omitempty"`
}

// The bindings of clusters for which nobody has chosen one.
var (
	LocalBinding = Binding{Address: netip.AddrFrom4([4]byte{127, 0, 0, 1}), IsDefault: true}
	OpenBinding  = Binding{Address: netip.IPv4Unspecified(), IsDefault: true}
)

// IsLocal reports whether no other machine can connect.
func (b Binding) IsLocal() bool { return b.Address.IsLoopback() }

// IsOneAddress reports whether other machines can connect, but only at b.Address.
func (b Binding) IsOneAddress() bool { return !b.IsLocal() && !b.Address.IsUnspecified() }

// Admits reports whether other machines can connect at an address of this one.
func (b Binding) Admits(at netip.Addr) bool {
	return b.Address.IsUnspecified() || (b.IsOneAddress() && b.Address == at)
}

// OpenFor returns the binding once something needs the network. need names that, and may be empty. An address that somebody has
// chosen stays.
func (b Binding) OpenFor(need string) Binding {
	if need != "" && b == LocalBinding {
		return OpenBinding
	}
	return b
}

// StartBinding returns the binding with which a brain starts. given is the value of --bind, and saved the binding of the last
// run; both may be zero. A cluster that has no saved binding has always been open.
func StartBinding(given netip.Addr, saved Binding, isNewCluster bool) Binding {
	switch {
	case given.IsValid():
		return Binding{Address: given}
	case saved.Address.IsValid():
		return saved
	case isNewCluster:
		return LocalBinding
	}
	return OpenBinding
}

// ParseBind parses the value of --bind. The error is an app.ErrInvalid.
func ParseBind(text string) (netip.Addr, error) {
	text = strings.TrimSpace(text)
	if strings.EqualFold(text, "localhost") {
		return LocalBinding.Address, nil
	}

	ip, err := netip.ParseAddr(text)
	ip = ip.Unmap()
	isUsable := ip.IsLoopback() || ip.IsUnspecified() || ip.IsGlobalUnicast()
	if err != nil || !isUsable || ip.Zone() != "" {
		return netip.Addr{}, app.Invalid("%.80q is not an IP address to bind to; use 0.0.0.0 for all addresses, "+
			"one of this machine's, or 127.0.0.1 for only this machine", text)
	}
	return ip, nil
}

// NetworkNeed names a setting that is useless unless other machines can connect, or returns "" if there is none.
func (b BrainConfig) NetworkNeed() string {
	isAdvertised := slices.ContainsFunc(b.Settings, func(s Setting) bool { return s.Key == "advertise" && s.Explicit() })
	advertised, _ := netip.ParseAddr(b.Advertise)
	switch {
	case !strings.HasSuffix("."+b.Domain, ".localhost"):
		return "the domain " + b.Domain
	case b.Router.ACMEURL != "":
		return "ACME"
	case len(b.Router.FloatingAddresses) > 0:
		return "a floating address"
	case isAdvertised && !advertised.IsLoopback():
		return "--advertise"
	}
	return ""
}

// ReachedAt returns where other machines reach the port of an option such as --api. An address in the option counts instead
// of the binding.
func (b Binding) ReachedAt(option string) netip.Addr {
	host, _, _ := net.SplitHostPort(option)
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip
	}
	if host == "localhost" {
		return LocalBinding.Address
	}
	return b.Address
}

// IsLocalOnly reports whether other machines can reach neither the API nor the router.
func (b BrainConfig) IsLocalOnly(binding Binding) bool {
	isOpen := func(option string) bool { return !binding.ReachedAt(option).IsLoopback() }
	return binding.IsLocal() && !slices.ContainsFunc([]string{b.API, b.Router.HTTP, b.Router.HTTPS}, isOpen)
}

// bind reads --bind, which is zero unless it is set.
func (r *reader) bind(b BrainConfig) netip.Addr {
	text := r.text("bind")
	if text == "" {
		return netip.Addr{}
	}

	ip, err := ParseBind(text)
	switch {
	case err != nil:
		r.invalid("bind", "%s", err)
	case ip.IsLoopback() && (b.Join != "" || len(b.Router.FloatingAddresses) > 0):
		r.invalid("bind", "%s keeps out the other machines, which --join and --floating-address need; use 0.0.0.0", ip)
	}
	return ip
}
