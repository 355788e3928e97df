package databases

import (
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/vcap"
)

// This file lets files and builds use the variables of bindings; see vcap.References.

// BoundVariables returns the variables in which the apps of a project get managed databases. It includes the bindings that await an app.
func (m *Manager) BoundVariables(project string) app.BoundVariables {
	clients := map[string]app.App{}
	for service, rec := range m.records.All() {
		for name := range rec.Bindings {
			if app.ProjectOf(service) == project {
				clients[name] = m.WithBindings(app.App{Name: name})
			}
		}
	}
	existing, _ := m.cfg.Scheduler.StatusesOf(m.cfg.Scheduler.AppNames(project))
	for _, s := range existing {
		if s.App.Image != "" {
			clients[s.App.Name] = s.App
		}
	}

	all := app.BoundVariables{}
	for name, a := range clients {
		if variables := m.variablesOf(a); len(variables) > 0 {
			all[name] = variables
		}
	}
	return all
}

// lookup finds the services of a project. One that was removed or can't be read has no credentials.
func (m *Manager) lookup(project string) app.ServiceLookup {
	return func(short string) (app.ServiceSpec, error) {
		spec, _ := m.credentials(app.JoinName(short, project))
		return spec, nil
	}
}

// variablesOf returns the managed databases of an app, without their project, by the variables in which it gets them.
func (m *Manager) variablesOf(a app.App) map[string]string {
	variables, _ := a.URLVariables(m.lookup(app.ProjectOf(a.Name))) // the lookup never fails
	services := map[string]string{}
	for _, b := range a.Services {
		services[variables[b.Service]] = b.Service
		services[b.Alias] = b.Service
	}
	delete(services, "")
	return services
}

// WithReferenced returns a with a binding for each variable that it refers to. It gets the database that the project's other apps
// have in that variable. before is the app so far, or zero. The error is an ErrInvalid.
func (m *Manager) WithReferenced(before, a app.App) (app.App, error) {
	for _, variable := range a.ReferencedVariables() {
		if m.variablesOf(a)[variable] != "" {
			continue
		}
		if service := m.variablesOf(before)[variable]; service != "" {
			return a, app.Invalid("%s uses ${%s} from the database %s: first remove that from its files, or bind another database",
				a.Name, variable, service)
		}

		service, err := m.candidates(app.ProjectOf(a.Name), variable).Only(variable, a.Name)
		if err != nil {
			return a, err
		}

		a.Services = slices.Clone(a.Services)
		if i := slices.IndexFunc(a.Services, func(b app.ServiceBinding) bool { return b.Service == service }); i >= 0 {
			a.Services[i].Alias = variable
		} else {
			a.Services = append(a.Services, app.ServiceBinding{Service: service, Variable: variable})
		}
	}
	return a, nil
}

// candidates returns the bindings from which an app can take a variable. If no app has it yet, as in the first build of a file that
// declares its database, each database stands in for an app that is bound to it alone.
func (m *Manager) candidates(project, variable string) app.BoundVariables {
	bound := m.BoundVariables(project)
	if slices.Contains(bound.Of(slices.Collect(maps.Keys(bound))), variable) {
		return bound
	}

	for name := range m.records.All() {
		if short, in := app.SplitName(name); in == project {
			bound[name] = m.variablesOf(app.App{Name: name, Spec: app.Spec{Services: []app.ServiceBinding{{Service: short}}}})
		}
	}
	return bound
}

// ExpandBuildArgs returns the arguments of a build task with values in place of their references. Only the builder gets the result.
func (m *Manager) ExpandBuildArgs(task string, b app.Build) (map[string]string, error) {
	if len(b.ReferencedVariables()) == 0 {
		return b.Args, nil
	}
	client, err := m.WithReferenced(app.App{}, app.App{Name: task, Spec: app.Spec{Env: b.Args, Services: b.Services}})
	if err != nil {
		return nil, err
	}
	services, err := client.VCAPServices(m.lookup(app.ProjectOf(task)))
	if err != nil {
		return nil, err
	}

	expanded := maps.Clone(b.Args)
	for name, value := range b.Args {
		values, err := vcap.Expand([]string{value}, services)
		if err != nil {
			return nil, app.Invalid("the build argument %s has no value: %v", name, err)
		}
		expanded[name] = strings.Join(values, "")
	}
	return expanded, nil
}
