package app

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// GuardPorts returns a with the published ports at 127.0.0.1 that would newly open a database to the network, or newly get clients
// around a password or an allow list. It leaves a port alone whose address the user has named. before is the app so far, or zero.
func (a App) GuardPorts(before App) App {
	a.PortRoutes = slices.Clone(a.PortRoutes)
	for i, r := range a.PortRoutes {
		if r.namesAddress() {
			continue
		}

		at := slices.IndexFunc(before.PortRoutes, func(old PortRoute) bool { return before.opensLike(old, a, r) })
		opensDatabase := a.leadsToDatabase(r) && at < 0
		wasBypass := at >= 0 && before.isBypass(before.PortRoutes[at])
		if opensDatabase || (a.isBypass(r) && !wasBypass) {
			a.PortRoutes[i] = r.madeLocal()
		}
	}
	return a
}

// opensLike reports whether old, a route of a, opens what r opens in next, and has no address either.
func (a App) opensLike(old PortRoute, next App, r PortRoute) bool {
	isSameExternal := old.ExternalPort == r.ExternalPort || r.ExternalPort == 0
	isSameTarget := old.Port == r.Port || a.portOf(Route{Port: old.Port}) == next.portOf(Route{Port: r.Port})
	return !old.namesAddress() && old.Protocol == r.Protocol && isSameExternal && isSameTarget
}

// isBypass reports whether r gets other machines around the password or the allow list of a route.
func (a App) isBypass(r PortRoute) bool {
	a.PortRoutes = []PortRoute{r}
	return a.HasBypass()
}

func (r PortRoute) namesAddress() bool { return r.Address.IsValid() || r.AllAddresses }

func (r PortRoute) madeLocal() PortRoute {
	r.Address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	r.LocalByDefault = true
	return r
}

// Plain returns r without the address that GuardPorts has given it, or the user's wish for all addresses.
func (r PortRoute) Plain() PortRoute {
	if r.LocalByDefault {
		r.Address = netip.Addr{}
	}
	r.LocalByDefault = false
	r.AllAddresses = false
	return r
}

// keptLocal returns r as it is among assigned, if GuardPorts has made it local there. Such a port stays local until the user names an
// address, so that no later change of the app's routes opens it.
func (r PortRoute) keptLocal(assigned []PortRoute) PortRoute {
	isSame := func(other PortRoute) bool {
		return other.LocalByDefault && other.Plain().Endpoint() == r.Endpoint() && other.Port == r.Port
	}
	if !r.namesAddress() && slices.ContainsFunc(assigned, isSame) {
		return r.madeLocal()
	}
	return r
}

// LocalPortNotes says why ports of a are only open on the routers' machines, and how to open them.
func (a App) LocalPortNotes() (notes []string) {
	for _, r := range a.PortRoutes {
		if !r.LocalByDefault {
			continue
		}

		reason := "since it would have bypassed a password or an allow list"
		if a.leadsToDatabase(r) {
			reason = "because it's a database's"
		}
		open := r.Plain()
		open.AllAddresses = true
		notes = append(notes, fmt.Sprintf("%s: port %d is closed to the network, %s: to open it, %s",
			a.Name, cmp.Or(r.ExternalPort, a.targetOf(r)), reason, a.howToPublish(open)))
	}
	return notes
}

// targetOf returns the port of a that r leads to or, if the image chooses that, the external one.
func (a App) targetOf(r PortRoute) int { return cmp.Or(a.portOf(Route{Port: r.Port}), r.ExternalPort) }

// howToPublish completes a sentence with the way to give a the route r.
func (a App) howToPublish(r PortRoute) string {
	if !a.Compose {
		return "publish it as " + strings.Replace(r.String(), r.protocolSuffix(), "", 1)
	}

	external := ""
	if r.ExternalPort != 0 {
		external = r.ExternalPorts()
	}
	return fmt.Sprintf(`write "0.0.0.0:%s:%s%s" in its ports`, external, portSpanText(a.targetOf(r), r.LastPort), r.protocolSuffix())
}
