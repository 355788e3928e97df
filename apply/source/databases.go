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

// hiddenBindings warns of the services that have a value of their own in the variable of a binding.
func hiddenBindings(p compose.Project, project string, bound app.BoundVariables) (warnings []string) {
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
				warnings = append(warnings, fmt.Sprintf("%s is bound to the database %s, but gets another %s from your files, your shell or "+
					"'ltc env': to use the database, remove that value", name, services[variable], variable))
			}
		}
	}
	return warnings
}

// bindBuild gives a build some bindings if its arguments refer to any. b may be nil.
func bindBuild(b *manifest.Build, bindings []app.ServiceBinding) {
	if b != nil && len(b.ReferencedVariables()) > 0 {
		b.Services = bindings
	}
}
