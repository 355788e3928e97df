// Package merge combines changes to an app that were made independently, such as a new commit and a domain that somebody has
// added by hand. It is a three-way merge of each field, map key and list element; rules.go says how lists are split.
// All functions are pure.
package merge

import (
	"maps"
	"reflect"
	"slices"
	"sort"
	"strconv"

	"lattice/app"
	"lattice/app/appdiff"
)

// Apps returns current with the changes from base to theirs. Where current has also changed a setting, current wins.
// The result has the status of current, and the passwords and allow lists that were set there by hand.
func Apps(base, theirs, current app.App) app.App {
	merged, _ := threeWay(base, theirs, current).KeepProtections(current)
	return merged
}

// Rebase is like Apps, but planned wins conflicts. It updates the plan of a deploy for an app that has changed meanwhile.
func Rebase(base, planned, current app.App) app.App {
	planned.AppStatus = current.AppStatus
	merged := threeWay(base, current, planned)
	merged.Declared = planned.Declared
	merged, _ = merged.KeepProtections(current)
	return merged
}

// Overridden returns the changes by which next undoes something that was changed from base to current.
func Overridden(base, current, next app.App) []app.Change {
	next = next.Inherit(current)
	changes := appdiff.Diff(current, next)
	if len(changes) == 0 {
		return nil
	}

	undone := appdiff.Diff(withSortedLists(threeWay(base, next, current)), withSortedLists(next))
	return slices.DeleteFunc(changes, func(c app.Change) bool {
		return !slices.ContainsFunc(undone, func(u app.Change) bool { return u.What == c.What })
	})
}

// MayRunOtherCode reports whether a differs from a trusted Spec in a setting that can choose the code in its containers.
func MayRunOtherCode(a app.App, trusted app.Spec) bool {
	safe := a
	safe.Spec = trusted
	safe.SecretVersions = a.SecretVersions
	safe.Access = a.Access
	safe.MemoryMB = a.MemoryMB
	safe.PlacementRules = a.PlacementRules
	return len(appdiff.Diff(safe, a)) > 0
}

// withSortedLists returns a with its lists in the order of their keys, so that another order doesn't count as a change.
func withSortedLists(a app.App) app.App {
	for name, r := range rules {
		list := field(&a, name)
		if r.key == nil || !list.IsValid() {
			continue
		}

		list.Set(reflect.AppendSlice(reflect.Zero(list.Type()), list))
		sort.SliceStable(list.Interface(), func(i, j int) bool { return r.key(list.Index(i)) < r.key(list.Index(j)) })
	}
	return a
}

// threeWay returns winner with the changes from base to other that don't conflict with its own.
func threeWay(base, other, winner app.App) app.App {
	if winner.Declared != nil || other.Declared != nil {
		for _, a := range []*app.App{&base, &other, &winner} {
			a.Declared = new(a.LastDeclared())
		}
	}

	other.AppStatus = winner.AppStatus
	return combine(base, winner, other, winner)
}

// combine merges apps; see versions for the arguments. The result has the status of other.
func combine(base, winner, other, silent app.App) app.App {
	merged := mergeValues(base, winner, other, silent)
	merged.AppStatus = other.AppStatus
	merged.PortRoutes = withoutConflicts(merged.PortRoutes, winner.PortRoutes)
	merged.Routes, merged.NoRoutes = mergeRoutes(merged, base, winner, other, silent)
	return merged.WithDefaults()
}

// A Source is what a file says about an app. A setting with its default value counts as not mentioned.
type Source struct {
	App app.App // with defaults

	Stated  []string // the fields of App that the file mentions, even if only with the default value
	Implied []string // the fields of App that the file doesn't mention, whatever their value
}

// Deploy returns the app that a source makes of current. It has all that the source says, lacks what the source no longer
// says, and is otherwise like current. The image and the number of instances are always the source's. The caller must
// still call KeepProtections.
func Deploy(source Source, current app.App) app.App {
	said := source.App
	said.Services = withoutBoundByHand(said.Services, current)
	said.Declared = app.Declare(said)
	said.PortRoutes = app.WithAssignedPorts(said.PortRoutes, current.PortRoutes)
	base := current.AsDeclared()
	base.Follow = current.LastDeclared().Follow
	silent := said.Blank()
	for _, name := range source.Implied {
		field(&silent, name).Set(field(&said, name))
	}

	merged := combine(base, said, current, silent)
	for _, name := range source.Stated {
		value := field(&said, name)
		hasParts := rules[name].byField
		if isCollection(value) {
			hasParts = field(&source.App, name).Len() > 0
		}
		if !hasParts && name != "Routes" && name != "NoRoutes" {
			field(&merged, name).Set(value)
		}
	}

	if said.NoRoutes && !said.Compose { // in a Compose file, it only means that no port is published
		merged.NoRoutes = true
		merged.Routes = nil
	}
	if said.Access.BasicAuth != nil {
		merged.Access.BasicAuth = said.Access.BasicAuth
	}
	if said.HostNetwork { // nothing would wake the app
		merged.SleepAfter = said.SleepAfter
	}

	next := said
	next.Spec = merged.Spec.WithResolved(said.Spec)
	next.Image = said.Image
	next.Compose = said.Compose
	next.Scale = merged.Scale
	next.Instances = said.Instances
	next.Routing = merged.Routing
	next.Follow = merged.Follow
	return next
}

// withoutBoundByHand leaves out the databases that a source only names, and that a user had bound first. Those stay the user's, so
// they keep their variables, and outlast the source's line.
func withoutBoundByHand(said []app.ServiceBinding, current app.App) (rest []app.ServiceBinding) {
	declared := current.LastDeclared().Services
	for _, b := range said {
		isSame := func(other app.ServiceBinding) bool { return other.Service == b.Service }
		i := slices.IndexFunc(current.Services, isSame)
		isByHand := i >= 0 && current.Services[i].Variable != "" && !slices.ContainsFunc(declared, isSame)
		if !isByHand || b != (app.ServiceBinding{Service: b.Service}) {
			rest = append(rest, b)
		}
	}
	return rest
}

func field(a *app.App, name string) reflect.Value { return reflect.ValueOf(a).Elem().FieldByName(name) }

// DeployImage is Deploy for a source that can only describe an image and variables, such as a Dockerfile. Whatever a file
// has set earlier stays.
func DeployImage(image string, env map[string]string, current app.App) app.App {
	record := current.LastDeclared()
	if current.Declared == nil && !current.Compose {
		record = *app.Declare(current.Blank())
	}

	withVariables := func(before map[string]string) map[string]string {
		after := map[string]string{}
		maps.Copy(after, before)
		for _, name := range record.Variables {
			delete(after, name)
		}
		maps.Copy(after, env)
		return after
	}

	next := current.WithDefaults()
	next.Env = withVariables(current.Env)
	port, err := strconv.ParseUint(env["PORT"], 10, 16)
	hasNewPort := err == nil && port > 0 && env["PORT"] != current.Env["PORT"]
	if hasNewPort && len(next.Ports) <= 1 && !current.Compose {
		next.Ports = []int{int(port)}
	}
	if image != current.Image {
		next.Spec = next.Spec.WithResolved(app.Spec{})
		next.Image = image
		next.Origin.Image = ""
	}

	record.Image = image
	record.Env = withVariables(record.Env)
	record.Variables = slices.Sorted(maps.Keys(env))
	next.Declared = &record
	return next
}

// DeployUnmerged returns what becomes of current when a client that doesn't merge sends the app of its file. The routes,
// passwords and allow lists that were set by hand stay. The rest is replaced, because the client waits for exactly that.
func DeployUnmerged(sent, current app.App) app.App {
	next := sent
	if sent.IsFromFile() {
		// Such a client needn't know x-lattice, so the routes that it leaves out stay.
		if sent.Compose {
			current.Declared = nil
		}
		merged := Deploy(Source{App: sent}, current)
		next.Routes = merged.Routes
		next.NoRoutes = merged.NoRoutes

		record := sent.LastDeclared()
		record.Routes = sent.Routes
		record.NoRoutes = sent.NoRoutes
		record.Access = sent.Access
		next.Declared = &record
	}

	next, _ = next.KeepProtections(current)
	return next
}
