package source

import (
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/vcap"
	"lattice/apply/compose"
	"lattice/apply/database"
	"lattice/apply/manifest"
)

// withDeclaredDatabases returns the provided variables, plus references to the databases that files declare. These may not exist yet.
func withDeclaredDatabases(provided map[string]string, files []compose.File) map[string]string {
	all := maps.Collect(maps.All(provided))
	for _, kind := range compose.ProviderTypes(files) {
		if t, err := database.Find(kind); err == nil { // the deploy refuses the others
			maps.Copy(all, vcap.References(t.URLVariable))
		}
	}
	return all
}

// A hiddenBinding is a database that an app is bound to, but doesn't get, because the variable has another value.
type hiddenBinding struct{ app, database, variable string }

func (h hiddenBinding) String() string {
	return fmt.Sprintf("%s is bound to the database %s, but gets another %s from your files, your shell or 'ltc env': "+
		"to use the database, remove that value", h.app, h.database, h.variable)
}

func hiddenBindings(p compose.Project, project string, bound app.BoundVariables) (hidden []hiddenBinding) {
	for _, s := range p.Specs {
		name := app.JoinName(s.App.Name, project)
		services := map[string]string{}
		for _, db := range slices.Backward(p.Databases) {
			t, err := database.Find(db.Template)
			if err == nil && slices.Contains(s.App.Services, app.ServiceBinding{Service: db.Name}) {
				services[t.URLVariable] = db.Name
			}
		}
		maps.Copy(services, bound[name])

		for _, variable := range slices.Sorted(maps.Keys(services)) {
			if value, isSet := s.App.Env[variable]; isSet && len(vcap.Referenced(value)) == 0 {
				hidden = append(hidden, hiddenBinding{name, services[variable], variable})
			}
		}
	}
	return hidden
}

// WithBindings returns the build of the directory with the variables of bindings among its arguments, unless those have other values.
// Buildpacks get the URLs, and a Dockerfile gets the URLs and parts that it declares.
func (d Buildable) WithBindings(b app.Build, bindings []app.ServiceBinding) app.Build {
	args := map[string]string{}
	for _, binding := range bindings {
		for _, variable := range slices.DeleteFunc([]string{binding.Variable, binding.Alias}, func(v string) bool { return v == "" }) {
			for name, reference := range vcap.References(variable) {
				if slices.Contains(d.Dockerfile.Args, name) || (d.Recipe == FromBuildpacks && name == variable) {
					args[name] = reference
				}
			}
		}
	}

	maps.Copy(args, b.Args)
	if len(args) > len(b.Args) {
		b.Args = args
		b.Services = bindings
	}
	return b
}

// bindBuild gives a build some bindings if its arguments refer to any. b may be nil.
func bindBuild(b *manifest.Build, bindings []app.ServiceBinding) {
	if b != nil && len(b.ReferencedVariables()) > 0 {
		b.Services = bindings
	}
}
