package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"lattice/app"
)

// OpenPortsCheck is the name of the check of who can connect.
const OpenPortsCheck = "open ports"

// AdminPorts describes a brain's ports that aren't for apps, and that accept clients from outside the cluster.
type AdminPorts struct {
	Host              netip.Addr     // the address that the machine advertises
	API, SSH, Metrics netip.AddrPort // where they listen; zero if one is off
	Allowed           []netip.Prefix // the allow list of API and SSH; empty: everybody

	// IsLocalOnly means that other machines can't reach the apps either.
	IsLocalOnly bool

	// IsReachable means that the internet reaches the machine even if Host is private, as in most clouds. An ACME CA's HTTP
	// challenge is evidence of that.
	IsReachable bool
}

// Finding names the ports that are open to everybody. It is a warning if that may include the internet.
func (p AdminPorts) Finding() app.Finding {
	var open, fixes []string
	isExposed := false
	add := func(name string, at netip.AddrPort, fix string) {
		ip := at.Addr()
		if !at.IsValid() || ip.IsLoopback() {
			return
		}

		open = append(open, fmt.Sprintf("%s (%d)", name, at.Port()))
		isExposed = isExposed || isPublic(ip) || (ip.IsUnspecified() && (p.IsReachable || isPublic(p.Host)))
		if !slices.Contains(fixes, fix) {
			fixes = append(fixes, fix)
		}
	}

	if len(p.Allowed) == 0 {
		const fix = "admit only your own addresses with 'ltc cluster set --api-allow NETWORKS', where 0.0.0.0/0,::/0 admits everybody on purpose"
		add("the API with the dashboard", p.API, fix)
		add("SSH", p.SSH, fix)
	}
	add("the router's metrics", p.Metrics, "give --metrics a private address")

	f := app.Finding{Check: OpenPortsCheck, State: app.FindingOK}
	switch {
	case len(open) == 0 && p.IsLocalOnly:
		f.Message = "only this machine can reach the cluster and its apps"
	case len(open) == 0:
		f.Message = "the API and SSH only admit this machine, or the addresses on their allow list"
	case !isExposed:
		f.State = app.FindingNote
		f.Fix = strings.Join(fixes, "; ")
		f.Message = "everybody who can reach this machine can connect to " + strings.Join(open, ", ")
	default:
		f.State = app.FindingWarning
		f.Message = "unless a firewall stops them, everybody on the internet can connect to " + strings.Join(open, ", ")
		f.Fix = strings.Join(fixes, "; ")
	}
	return f
}

func isPublic(ip netip.Addr) bool {
	carrierGradeNAT := netip.MustParsePrefix("100.64.0.0/10") // Tailscale uses it, too
	return ip.IsGlobalUnicast() && !ip.IsPrivate() && !carrierGradeNAT.Contains(ip.Unmap())
}
