package fork

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// Rename returns the unique name that something of the parent has in the fork p. Names in other projects stay as they are.
func Rename(p app.Project, full string) string {
	if name, project := app.SplitName(full); name != "" && project == p.Fork.Parent {
		return app.JoinName(name, p.Name)
	}
	return full
}

// RenameAll is Rename for a list, which it doesn't modify.
func RenameAll(p app.Project, names []string) (all []string) {
	for _, name := range names {
		all = append(all, Rename(p, name))
	}
	return all
}

// SetName returns the name that a set of the parent's apps has in the fork p. Compose names its set after the project.
func SetName(p app.Project, set string) string {
	if set == p.Fork.Parent {
		return p.Name
	}
	return set
}

// Derive returns the fork's version of an app of its parent, and what that lacks. Settings that were made by hand still count as such.
func Derive(p app.Project, parent app.App) (_ app.App, leftOut []string) {
	a, leftOut := Adapt(p, parent)
	a.AppStatus = app.AppStatus{Stopped: parent.Stopped, ServiceTemplate: parent.ServiceTemplate}

	d := parent.LastDeclared()
	declared, _ := Adapt(p, app.App{Name: parent.Name, Spec: d.Spec, Scale: d.Scale, Routing: d.Routing})
	d.Spec = declared.Spec
	d.Scale = declared.Scale
	d.Routing = declared.Routing
	d.Follow = app.Follow{}
	a.Declared = &d
	return a, leftOut
}

// Adapt is Confine for an app that was described for the parent of the fork p.
func Adapt(p app.Project, a app.App) (_ app.App, leftOut []string) {
	return Confine(p, OnOneCell(renamed(p, a)))
}

// OnOneCell returns a without the rules that name its cells. In a fork, the data decides.
func OnOneCell(a app.App) app.App {
	a.PlacementRules.Cell = ""
	if a.Global {
		a.Global = false
		a.Instances = 1
	}
	return a
}

// renamed returns a with the fork's names in place of those that contain the parent's name.
func renamed(p app.Project, a app.App) app.App {
	parent := a
	a.Name = Rename(p, a.Name)
	a.ProcessOf = Rename(p, a.ProcessOf)
	a.DataPeers = RenameAll(p, a.DataPeers)
	a.PlacementRules.Avoid = RenameAll(p, a.PlacementRules.Avoid)
	a.ApplySet = SetName(p, a.ApplySet)
	if a.Origin.Image == BuiltImage(p.Fork.Parent, a) {
		a.Origin.Image = BuiltImage(p.Name, a)
	}

	networks := func(names []string) (all []string) {
		for _, name := range names {
			if strings.HasPrefix(name, p.Fork.Parent+"_") {
				name = ownName(p, name)
			}
			all = append(all, name)
		}
		return all
	}
	a.Networks = networks(a.Networks)
	a.AliasNetworks = maps.Clone(a.AliasNetworks)
	for alias, names := range a.AliasNetworks {
		a.AliasNetworks[alias] = networks(names)
	}

	a.Routes = slices.Clone(a.Routes)
	for i, r := range a.Routes {
		if r.Host == parent.DefaultHost(0) || r.Host == parent.DefaultHost(r.Port) {
			a.Routes[i].Host = Host(p, r.Host)
		}
	}
	return a
}

// WithVariables returns a with other values for those of the variables that it or its hooks have.
func WithVariables(a app.App, values map[string]string) app.App {
	if a.Declared != nil { // deploys do the same, so it's no change by hand
		declared := WithVariables(app.App{Spec: a.Declared.Spec, Scale: a.Declared.Scale}, values)
		a.Declared = new(*a.Declared)
		a.Declared.Spec = declared.Spec
		a.Declared.Scale = declared.Scale
	}

	a.Env = withValues(a.Env, values)
	for _, hooks := range []*[]app.Hook{&a.PreStart, &a.PostStart, &a.PreStop, &a.PreSnapshot} {
		*hooks = slices.Clone(*hooks)
		for i, h := range *hooks {
			(*hooks)[i].Env = withValues(h.Env, values)
		}
	}
	return a
}

func withValues(env, values map[string]string) map[string]string {
	env = maps.Clone(env)
	for name := range env {
		if value, differs := values[name]; differs {
			env[name] = value
		}
	}
	return env
}

// Service returns the fork's version of a service of its parent. A service outside the project loses its credentials, and isOwn is false.
func Service(p app.Project, s app.ServiceSpec) (_ app.ServiceSpec, isOwn bool) {
	isOwn = s.App != "" || len(s.Credentials) == 0
	credentials := map[string]json.RawMessage{}
	for name, value := range s.Credentials {
		own := OwnHosts(p, string(value))
		isOwn = isOwn || own != string(value)
		credentials[name] = json.RawMessage(own)
	}

	s.Credentials = credentials
	if !isOwn {
		s.Credentials = nil
	}
	return s, isOwn
}

// ForScrub returns the apps that commands need, which are their own and their dependencies, without routes and logs. The error is an
// ErrInvalid if an app is missing.
func ForScrub(p app.Project, apps []app.App, commands []app.AppCommand) (needed []app.App, err error) {
	add := func(wanted func(app.App) bool) bool {
		i := slices.IndexFunc(apps, wanted)
		if i >= 0 && !slices.ContainsFunc(needed, wanted) {
			a := apps[i]
			a.Routes = nil
			a.NoRoutes = true
			a.NoEgress = true
			a.LogRateLimit = new(0) // they could log the data
			a.Stopped = false
			a.Instances = max(a.Instances, 1)
			needed = append(needed, a)
		}
		return i >= 0
	}

	for _, c := range commands {
		if !add(func(a app.App) bool { return a.Name == app.JoinName(c.App, p.Name) }) {
			return nil, app.Invalid("%s has no app %s, which should scrub the data of its forks: "+
				"change that with 'ltc fork settings %[1]s --scrub APP=COMMAND'", p.Fork.Parent, c.App)
		}
	}
	for i := 0; i < len(needed); i++ {
		user := needed[i]
		for _, name := range user.Dependencies() {
			add(func(a app.App) bool { return a.Name == name })
		}
		for _, d := range user.Origin.DependsOn {
			add(func(a app.App) bool { return a.ServiceName() == d.Service })
		}
	}
	return needed, nil
}
