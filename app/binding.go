package app

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"lattice/app/vcap"
)

// A ServiceLookup returns a service by its name within a project.
type ServiceLookup func(name string) (ServiceSpec, error)

// WithBinding returns a with a binding, and with the variable of each managed database fixed. If a has that binding, it's unchanged.
func (a App) WithBinding(b ServiceBinding, get ServiceLookup) (App, error) {
	if slices.ContainsFunc(a.Services, b.isSame) {
		return a, nil
	}

	a, err := a.withFixedVariables(get)
	if err != nil {
		return a, err
	}
	a.Bind(b)
	return a.withFixedVariables(get)
}

// WithoutBinding returns a without its binding to a service. The other databases keep their variables. If the service had the usual
// variable of its kind, and a single database of that kind is left, that one gets it as an Alias, and is returned as heir.
func (a App) WithoutBinding(service string, get ServiceLookup) (_ App, heir ServiceBinding, err error) {
	i := slices.IndexFunc(a.Services, func(b ServiceBinding) bool { return b.Service == service })
	if i < 0 {
		return a, heir, nil
	}
	if a, err = a.withFixedVariables(get); err != nil {
		return a, heir, err
	}

	gone := a.Services[i]
	a.Unbind(service)
	spec, err := get(service)
	if err != nil || spec.URLVariable == "" || cmp.Or(gone.Alias, gone.Variable) != spec.URLVariable {
		return a, heir, err
	}

	var sameKind []int
	for i, b := range a.Services {
		other, err := get(b.Service)
		if err != nil {
			return a, heir, err
		}
		if other.Template == spec.Template {
			sameKind = append(sameKind, i)
		}
	}
	if len(sameKind) != 1 {
		return a, heir, nil
	}
	a.Services[sameKind[0]].Alias = spec.URLVariable
	return a, a.Services[sameKind[0]], nil
}

// withFixedVariables returns a with the Variable that each binding has now.
func (a App) withFixedVariables(get ServiceLookup) (App, error) {
	variables, err := a.URLVariables(get)
	if err != nil {
		return a, err
	}

	a.Services = slices.Clone(a.Services)
	for i, b := range a.Services {
		a.Services[i].Variable = variables[b.Service]
	}
	return a, nil
}

// isSame reports whether a user would ask for b and other in the same words.
func (b ServiceBinding) isSame(other ServiceBinding) bool {
	return b.Service == other.Service && b.Name == other.Name
}

// ReferencedVariables returns the sorted variables of bindings that the app's environment, command and pre_start hooks refer to.
// See vcap.References.
func (a App) ReferencedVariables() []string {
	texts := slices.Concat(a.Command, a.Args, slices.Collect(maps.Values(a.Env)))
	for _, hook := range a.PreStart {
		texts = slices.Concat(texts, hook.Command, slices.Collect(maps.Values(hook.Env)))
	}
	return vcap.Referenced(texts...)
}

// ReferencedVariables returns the sorted variables of bindings that the build's arguments refer to.
func (b Build) ReferencedVariables() []string {
	return vcap.Referenced(slices.Collect(maps.Values(b.Args))...)
}

// BoundVariables has the managed databases of a project's apps, by the app's unique name and then by the binding's variable. The
// databases' names lack the project.
type BoundVariables map[string]map[string]string

// Only returns the one database that apps have in a variable. Otherwise the ErrInvalid says how to choose one for client.
func (b BoundVariables) Only(variable, client string) (service string, err error) {
	var found []string
	for _, services := range b {
		if name := services[variable]; name != "" && !slices.Contains(found, name) {
			found = append(found, name)
		}
	}
	slices.Sort(found)

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return "", Invalid("%s uses ${%s}, but no database is bound under that name: bind one with 'ltc database bind APP DATABASE', "+
			"or add it to depends_on", client, variable)
	}
	return "", Invalid("%s uses ${%s}, which means %s in different apps: choose one with 'ltc database bind APP DATABASE'",
		client, variable, strings.Join(found, " or "))
}

// Of returns the sorted variables that any of some apps has.
func (b BoundVariables) Of(apps []string) (variables []string) {
	for _, name := range apps {
		variables = slices.AppendSeq(variables, maps.Keys(b[name]))
	}
	slices.Sort(variables)
	return slices.Compact(variables)
}

// Bindings returns the bindings that give an app's databases to another app or a build, in the same variables.
func (b BoundVariables) Bindings(name string) (all []ServiceBinding) {
	for _, variable := range slices.Sorted(maps.Keys(b[name])) {
		service := b[name][variable]
		if i := slices.IndexFunc(all, func(other ServiceBinding) bool { return other.Service == service }); i >= 0 {
			all[i].Alias = variable
			continue
		}
		all = append(all, ServiceBinding{Service: service, Variable: variable})
	}
	return all
}
