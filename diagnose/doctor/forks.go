package doctor

import (
	"maps"
	"slices"

	"lattice/app"
)

// Forks is a set of the projects that are forks. Forks are expected to fail and to be lost, so they get neither findings nor alerts.
type Forks map[string]bool

// ForksAmong returns the projects that are forks.
func ForksAmong(projects []app.Project) Forks {
	forks := Forks{}
	for _, p := range projects {
		if p.Fork != nil {
			forks[p.Name] = true
		}
	}
	return forks
}

// Has reports whether something with a unique name is in a fork.
func (f Forks) Has(name string) bool { return f[app.ProjectOf(name)] }

// HasApp reports whether an app is in a fork.
func (f Forks) HasApp(s app.Status) bool { return f.Has(s.App.Name) }

// HasVolume reports whether a volume is in a fork.
func (f Forks) HasVolume(v app.VolumeStatus) bool { return f.Has(v.Owner()) }

// HasProblem reports whether a problem only concerns forks.
func (f Forks) HasProblem(p app.Problem) bool {
	if p.Project != "" {
		return f[p.Project]
	}
	return len(p.Apps) > 0 && len(Without(p.Apps, f.Has)) == 0
}

// Without is slices.DeleteFunc for a list that must not be modified.
func Without[T any](list []T, unwanted func(T) bool) []T {
	if !slices.ContainsFunc(list, unwanted) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), unwanted)
}

func (in ClusterInput) withoutForks() ClusterInput {
	forks := ForksAmong(in.Projects)
	in.Apps = Without(in.Apps, forks.HasApp)
	in.Volumes = Without(in.Volumes, forks.HasVolume)
	in.Problems = Without(in.Problems, forks.HasProblem)
	in.Databases = maps.Clone(in.Databases)
	maps.DeleteFunc(in.Databases, func(name string, _ app.Database) bool { return forks.Has(name) })
	return in
}
