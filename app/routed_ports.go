package app

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
)

// A RoutedPort says to which container port a route or a published port leads before an update, and afterwards.
type RoutedPort struct {
	// From is the port before the update.
	From int `json:"from"`

	// To is 0 for the primary port of an app that takes its ports from the image.
	To int `json:"to"`

	// IsDefault is set for the default route. Nobody has asked for that, so it only counts if it has served HTTP.
	IsDefault bool `json:"is_default,omitempty"`

	// StandsIn is set if the old instances, which lack the port To, get its traffic at From.
	StandsIn bool `json:"stands_in,omitempty"`
}

// A routeID identifies a route or a published port in all versions of an app.
type routeID struct {
	host, path string
	address    netip.Addr
	external   int

	// chosenFor is the container port of a published port that has no external port of its own.
	chosenFor int
}

// A routeTarget is a route or a published port, with the container port that it leads to.
type routeTarget struct {
	id        routeID
	port      int
	isDefault bool
	options   *RouteOptions
}

// targetsOf returns the HTTP routes and the single published TCP ports of a, whose instances have this primary port.
func targetsOf(a App, primary int) (all []routeTarget) {
	if a.HasDefaultRoutes() {
		all = append(all, routeTarget{id: routeID{host: a.DefaultHost(0)}, port: primary, isDefault: true})
	}
	for _, r := range a.Routes {
		all = append(all, routeTarget{id: routeID{host: r.Host, path: r.Path}, port: cmp.Or(r.Port, primary), options: r.Options})
	}

	for _, r := range a.PortRoutes {
		if r.Protocol != TCP || r.Size() > 1 {
			continue
		}
		id := routeID{host: r.SNI, address: r.Address, external: r.ExternalPort}
		if r.PerInstance {
			id.chosenFor = r.Port
		}
		all = append(all, routeTarget{id: id, port: cmp.Or(r.Port, primary)})
	}
	return all
}

// RoutedPorts returns where the routes and published ports lead that an update keeps. primary is the primary port of the old instances.
func RoutedPorts(before, after App, primary int) (all []RoutedPort) {
	old := targetsOf(before, primary)
	next := targetsOf(after, cmp.Or(after.Ports...))
	formerOf := func(t routeTarget) (routeTarget, bool) {
		i := slices.IndexFunc(old, func(o routeTarget) bool { return o.id == t.id })
		if i < 0 {
			return routeTarget{}, false
		}
		return old[i], true
	}

	for _, t := range next {
		was, isKept := formerOf(t)

		// When the user removes the first port, the default route passes to the next one, which may speak any protocol.
		hasLostItsPort := t.isDefault && !slices.Contains(after.Ports, was.port) && slices.Contains(before.Ports, t.port)
		if !isKept || hasLostItsPort {
			continue
		}

		// A port only stands in for another one if nobody reaches it that way who couldn't before.
		isNewWay := func(other routeTarget) bool {
			former, isKept := formerOf(other)
			isUnchanged := isKept && former.port == was.port && reflect.DeepEqual(former.options, other.options)

			// The host that is named after a port gets another name when the port moves.
			if !isKept && other.id.host == after.DefaultHost(t.port) {
				other.id.host = before.DefaultHost(was.port)
				former, isKept = formerOf(other)
				isUnchanged = isKept && former.port == was.port && keepsProtections(before, after, was.port, t.port)
			}
			return other.port == t.port && !isUnchanged
		}

		p := RoutedPort{From: was.port, To: t.port, IsDefault: was.isDefault}
		p.StandsIn = p.To != 0 && p.To != p.From && !slices.ContainsFunc(next, isNewWay)
		if !slices.Contains(all, p) {
			all = append(all, p)
		}
	}
	return all
}

// keepsProtections reports whether the default host of a port that has moved has all the passwords and allow lists of the former host.
func keepsProtections(before, after App, from, to int) bool {
	return !slices.ContainsFunc(protectionsOf(before.Routes...), func(p protection) bool {
		isSame := func(q protection) bool {
			isSamePage := q.route.Host == after.DefaultHost(to) && q.route.Path == p.route.Path
			return isSamePage && q.option == p.option && slices.Equal(q.values(), p.values())
		}
		return p.route.Host == before.DefaultHost(from) && !slices.ContainsFunc(protectionsOf(after.Routes...), isSame)
	})
}

// StandIns returns the ports at which the old instances of a go on serving the routes that its rollout has moved.
func (a App) StandIns() (all []RoutedPort) {
	if a.Rollout == nil || a.Rollout.State == RolloutDone {
		return nil
	}
	for _, p := range a.Rollout.Baseline.Routes {
		if p.StandsIn {
			all = append(all, p)
		}
	}
	return all
}

// WithStandIns returns the ports of an instance, and a mapping for each port that it lacks and has a stand-in for.
func WithStandIns(ports []PortMapping, standIns []RoutedPort) []PortMapping {
	for _, s := range standIns {
		from := slices.IndexFunc(ports, func(p PortMapping) bool { return p.Container == s.From })
		hasPort := slices.ContainsFunc(ports, func(p PortMapping) bool { return p.Container == s.To })
		if from >= 0 && !hasPort {
			ports = append(slices.Clip(ports), PortMapping{Container: s.To, Host: ports[from].Host, StandIn: s.From})
		}
	}
	return ports
}
