package source

import (
	"lattice/app"
	"lattice/apply/compose"
	"lattice/apply/manifest"
)

// renameApps changes the names of apps, also where others refer to them.
func renameApps(specs []manifest.Spec, rename func(string) string) {
	for i := range specs {
		s := &specs[i]
		s.App.Name = rename(s.App.Name)
		for i, d := range s.DependsOn {
			s.DependsOn[i].App = rename(d.App)
		}
		for i, name := range s.App.PlacementRules.Avoid {
			s.App.PlacementRules.Avoid[i] = rename(name)
		}
	}
}

// RenameSecrets changes the names of secrets.
func RenameSecrets(secrets []compose.Secret, rename func(string) string) {
	for i := range secrets {
		secrets[i].Name = rename(secrets[i].Name)
	}
}

func renameLogDrains(drains []app.LogDrain, rename func(string) string) {
	for i := range drains {
		drains[i].Name = rename(drains[i].Name)
		for k, name := range drains[i].Apps {
			drains[i].Apps[k] = rename(name)
		}
	}
}
