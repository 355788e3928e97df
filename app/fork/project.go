package fork

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"lattice/app"
)

// MaxNameBytes limits the name of a fork, so that it fits into host names.
const MaxNameBytes = 46

// Name returns the project for a fork that who asks for. A user who has no access to the wanted name gets NAME-PARENT, whose host names
// already belong to the parent. Otherwise that user could take a name to which an admin deploys later. Errors are ErrInvalid.
func Name(who app.Principal, parent, wanted string) (string, error) {
	name := wanted
	who.Forks = nil
	if !who.HasProject(name) && !strings.HasSuffix(name, "-"+parent) {
		name += "-" + parent
	}

	switch {
	case !app.IsProjectName(wanted) || len(name) > MaxNameBytes:
		return "", app.Invalid("invalid name %.100q for a fork: use a-z, 0-9 and hyphens, at most %d characters", name, MaxNameBytes)
	case name == app.DefaultProject, name == parent, strings.HasSuffix(parent, "-"+name), strings.HasPrefix(parent, name+"_"):
		return "", app.Invalid("a fork of %s can't be called %s: choose another name, such as staging", parent, name)
	}
	return name, nil
}

// GeneratedName returns the name for a fork that Lattice makes itself: TEXT-PARENT, shortened if necessary.
func GeneratedName(parent, text string) string {
	return shorten(Label(text, ""), "-"+parent, MaxNameBytes)
}

// CheckSettings returns an ErrForbidden if p is a fork with settings that forks can't have, or with a new rule for outgoing
// connections that its parent lacks. before is p so far.
func CheckSettings(before, p, parent app.Project) error {
	if p.Fork == nil {
		return nil
	}

	switch {
	case len(p.Allowed)+len(p.Repositories) > 0:
		return Refusal(p, "permissions")
	case len(p.Domains)+len(p.Networks) > 0:
		return Refusal(p, "domains or shared networks")
	case p.HasQuota():
		return Refusal(p, "a quota besides its parent's")
	case p.Follow.IsOn():
		return Refusal(p, "automatic updates")
	case !reflect.DeepEqual(p.Forks, app.ForkSettings{}):
		return Refusal(p, "forks")
	case p.Fork.Purpose == app.ForkDrill && (p.Egress == nil || len(p.Egress.Allow) > 0):
		return app.Forbidden("%s is a drill, and can't have outgoing connections: make a fork of your own with "+
			"'ltc fork add %s NAME --backup latest'", p.Name, p.Fork.Parent)
	case p.Egress == nil || reflect.DeepEqual(before.Egress, p.Egress):
		return nil
	}
	return CheckAllowed(parent, p.Egress.Allow)
}

// CheckAllowed returns an ErrForbidden if rules would allow a fork connections that its parent can't make.
func CheckAllowed(parent app.Project, rules []app.EgressRule) error {
	for _, r := range rules {
		if !covers(parent.Egress, r) {
			return app.Forbidden("a fork can't connect to %s, because its parent %s can't: choose a part of what "+
				"'ltc project egress %[2]s' shows", r, parent.Name)
		}
	}
	return nil
}

// Egress returns the limit that applies to a fork with the limit own: the rules that its parent's limit covers. Nil is no limit.
func Egress(own, parent *app.Egress) *app.Egress {
	if own == nil || parent == nil {
		return cmp.Or(own, parent)
	}

	limit := *own
	limit.Allow = slices.DeleteFunc(slices.Clone(own.Allow), func(r app.EgressRule) bool { return !covers(parent, r) })
	return &limit
}

// covers reports whether a single rule of limit allows everything that r does.
func covers(limit *app.Egress, r app.EgressRule) bool {
	return limit == nil || slices.ContainsFunc(limit.Allow, func(wider app.EgressRule) bool {
		hasPorts := len(r.Ports) > 0 && allWithin(r.Ports, wider.Ports, func(in, out app.PortRange) bool {
			return out.First <= in.First && in.Last <= out.Last
		})
		hasAddresses := allWithin(r.Addresses(), wider.Addresses(), func(in, out app.AddrRange) bool {
			return !in.First.Less(out.First) && !out.Last.Less(in.Last)
		})
		hasProtocol := wider.Protocol == "" || wider.Protocol == r.Protocol
		return hasProtocol && hasAddresses && (hasPorts || len(wider.Ports) == 0)
	})
}

func allWithin[T any](inner, outer []T, isWithin func(in, out T) bool) bool {
	for _, in := range inner {
		if !slices.ContainsFunc(outer, func(out T) bool { return isWithin(in, out) }) {
			return false
		}
	}
	return true
}

// CheckAccess returns an ErrForbidden unless who may read the originals of a fork's data, besides the parent's own volumes.
func CheckAccess(who app.Principal, parent app.Project, data []app.ForkedData) error {
	if who.IsAdmin() || who.DeployRights().OfAdmin {
		return nil
	}

	for _, d := range data {
		owner := app.ProjectOf(d.From.Volume.Owner())
		if d.From.Kind != app.DataVolume {
			if err := parent.Check(app.PermissionFolders, "a copy of "+d.From.String()); err != nil {
				return err
			}
		} else if owner != parent.Name && !who.HasProject(owner) {
			return app.Forbidden("%s has no access to the %s, which %s mounts: leave it out of new forks with "+
				"'ltc fork settings %s --skip %s'", who.Name, d.From, d.App, parent.Name, d.From.Volume.Name)
		}
	}
	return nil
}

// CheckEntry returns an error unless who may run code in the project p, or read its data, as far as that depends on p being a fork.
func CheckEntry(who app.Principal, p, parent app.Project) error {
	switch {
	case p.Fork == nil || who.IsSystem():
		return nil
	case p.Fork.IsRemoved():
		return CheckReserved(p)
	case !p.Fork.IsOpen():
		return app.WithRemedies(app.Conflict("the fork %s isn't ready", p.Name),
			app.NewRemedy("says why", "fork", "show", p.Name))
	}
	return CheckAccess(who, parent, p.Fork.Data)
}

// CheckReserved returns an ErrConflict if p is what a removed fork has left.
func CheckReserved(p app.Project) error {
	if !p.Fork.IsRemoved() {
		return nil
	}
	return app.Conflict("%s was a fork of %s, and has expired or was removed: 'ltc fork add %[2]s %[1]s' creates it again, "+
		"and 'ltc fork remove %[1]s --free-name' lets an ordinary project have the name", p.Name, p.Fork.Parent)
}

// BuildEgress returns the limit for a fork's builds, which need package registries: the fork's own rules, and those parts of its parent's
// rules that are neither private addresses nor the cluster's machines.
func BuildEgress(own, parent app.Egress, machines []netip.Addr) app.Egress {
	outside := app.EgressRule{To: "public"}.Addresses()
	for _, machine := range machines {
		outside = withoutAddress(outside, machine)
	}

	own.Allow = slices.Clone(own.Allow)
	for _, r := range parent.Allow {
		for _, allowed := range r.Addresses() {
			for _, part := range outside {
				first := slices.MaxFunc([]netip.Addr{allowed.First, part.First}, netip.Addr.Compare)
				last := slices.MinFunc([]netip.Addr{allowed.Last, part.Last}, netip.Addr.Compare)
				if !last.Less(first) {
					own.Allow = append(own.Allow, app.EgressRule{To: first.String() + "-" + last.String(), Protocol: r.Protocol, Ports: r.Ports})
				}
			}
		}
	}
	return own
}

func withoutAddress(ranges []app.AddrRange, a netip.Addr) (rest []app.AddrRange) {
	for _, r := range ranges {
		if a.Less(r.First) || r.Last.Less(a) {
			rest = append(rest, r)
			continue
		}
		if r.First != a {
			rest = append(rest, app.AddrRange{First: r.First, Last: a.Prev()})
		}
		if r.Last != a {
			rest = append(rest, app.AddrRange{First: a.Next(), Last: r.Last})
		}
	}
	return rest
}
