package app

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"lattice/app/vcap"
)

// BoundVariables returns the services whose URLs a finds in its variables, by the variable. Its own variables would hide those.
func (a *App) BoundVariables(get ServiceLookup) map[string]string {
	managed, _ := a.URLVariables(get) // an app without its services gets no URLs
	all := map[string]string{}
	for _, b := range a.Services {
		all[managed[b.Service]] = b.Service
		all[b.Alias] = b.Service
	}
	delete(all, "")

	for _, b := range a.Services {
		spec, err := get(b.Service)
		var uri string
		isSQL := err == nil && json.Unmarshal(spec.Credentials["uri"], &uri) == nil && vcap.RailsURL(uri) != ""
		if isSQL && spec.URLVariable == "" && !a.Compose && all[vcap.DatabaseVariable] == "" {
			all[vcap.DatabaseVariable] = b.Service
		}
	}
	return all
}

// HidingWarnings says which of the named variables would replace the URL of a database if a had them as its own.
func (a *App) HidingWarnings(names []string, get ServiceLookup) (warnings []string) {
	bound := a.BoundVariables(get)
	for _, name := range slices.Sorted(maps.Keys(bound)) {
		if slices.Contains(names, name) {
			warnings = append(warnings, fmt.Sprintf("%s replaces the URL that %s gets from %s: remove the variable to use that database",
				name, a.Name, JoinName(bound[name], ProjectOf(a.Name))))
		}
	}
	return warnings
}

// VariablesOf returns Service.Variables. clients are the apps that use s. A managed database without any counts with its usual variable,
// since it may be bound to an app that has yet to be deployed.
func VariablesOf(s Service, clients []App, get ServiceLookup) []string {
	short, _ := SplitName(s.Name)
	names := map[string]bool{}
	isBound := false
	for _, a := range clients {
		for variable, service := range a.BoundVariables(get) {
			names[variable] = names[variable] || service == short
			isBound = isBound || service == short
		}
	}
	if !isBound && s.URLVariable != "" {
		names[s.URLVariable] = true
	}

	maps.DeleteFunc(names, func(_ string, isOfService bool) bool { return !isOfService })
	return slices.Sorted(maps.Keys(names))
}

// HiddenBy returns the services of a project whose URLs the values in set would replace, by the variable.
func HiddenBy(set map[string]string, project string, services []Service) map[string]string {
	hidden := map[string]string{}
	for _, s := range services {
		for _, name := range s.Variables {
			if _, isSet := set[name]; isSet && ProjectOf(s.Name) == project && hidden[name] == "" {
				hidden[name] = s.Name
			}
		}
	}
	return hidden
}

// NewlyHiddenBy is HiddenBy without the variables that the project has already. stored is as from ProjectVariables.List, with Project.
func NewlyHiddenBy(set map[string]string, project string, services []Service, stored []Variable) map[string]string {
	hidden := HiddenBy(set, project, services)
	for _, v := range stored {
		if v.Project == project && v.From == "" {
			delete(hidden, v.Name)
		}
	}
	return hidden
}

// Receivers returns the sorted names of the apps that have got a value of c, which has been deployed to a project by releases.
func (c VariablesChange) Receivers(project string, apps []Status, releases []Release) (names []string) {
	for _, s := range apps {
		hasValue := slices.ContainsFunc(releases, func(r Release) bool { return slices.Contains(r.Apps, s.App.Name) })
		for name, value := range c.Set {
			own, isSet := s.App.Env[name]
			hasValue = hasValue || (isSet && own == value)
		}
		if hasValue && ProjectOf(s.App.Name) == project {
			names = append(names, s.App.Name)
		}
	}
	return slices.Sorted(slices.Values(names))
}
