package source

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/provided"
	"lattice/apply/compose"
	"lattice/apply/manifest"
)

// ForkValues has what a fork's variables and URLs make of the files, which were loaded for its parent.
type ForkValues struct {
	Project  app.Project
	env      map[string]string     // app.ProjectVariables.ForkEnv
	services map[string][2]app.App // by name in the fork: as loaded without and with those values
	secrets  map[string][]byte     // by name in the fork: those that come from variables
}

// ValuesInFork loads the Compose files of the parent of p again, with the values that differ in p.
func (f *Files) ValuesInFork(p app.Project, vars app.ProjectVariables) (ForkValues, error) {
	values := ForkValues{p, vars.ForkEnv(), map[string][2]app.App{}, map[string][]byte{}}
	stored := compose.Stored{Own: vars.Values, Provided: vars.Provided}
	hasForeign := slices.ContainsFunc(slices.Collect(maps.Values(vars.Values)), func(v app.Variable) bool { return v.OfFork && v.Foreign })
	for _, v := range f.variables {
		if v.project != p.Fork.Parent {
			continue
		}

		without, err := v.load(nil)
		stored.Provided = withURLs(vars.Provided, provided.AddressesIn(vars), p.Name, without)
		with, forkErr := v.load(stored.ForkValues())
		if err := cmp.Or(err, forkErr); err != nil {
			return values, fmt.Errorf("read the files with the variables for forks: %w", err)
		}

		if hasForeign && !f.Source.IsOnBrain() && !slices.Equal(without.LocalFiles, with.LocalFiles) {
			return values, errors.New("a variable for forks chooses files, and an editor may have set it: deploy with --rehearse=false")
		}

		for _, s := range with.Specs {
			if i := slices.IndexFunc(without.Specs, func(o manifest.Spec) bool { return o.App.Name == s.App.Name }); i >= 0 {
				values.services[app.JoinName(s.App.Name, p.Name)] = [2]app.App{without.Specs[i].App, s.App}
			}
		}
		for _, s := range with.Secrets {
			if s.File() == "" {
				values.secrets[app.JoinName(s.Name, p.Name)], _ = s.Read() // the plan has read those that matter
			}
		}
	}
	return values, nil
}

// ApplyTo returns a with the fork's values in its environment and command.
func (v ForkValues) ApplyTo(a app.App) app.App {
	if a.IsDatabase() { // its password is in its data
		return a
	}

	without, with := v.services[a.Name][0], v.services[a.Name][1]
	env := map[string]string{}
	for name, value := range with.Env {
		if value != without.Env[name] {
			env[name] = fork.OwnHosts(v.Project, value)
		}
	}
	maps.Copy(env, v.env)

	if !slices.Equal(without.Command, with.Command) || !slices.Equal(without.Args, with.Args) {
		a.Command = with.Command
		a.Args = with.Args
	}
	return fork.WithVariables(a, env)
}

// Secret returns the fork's version of a secret that the plan sets.
func (v ForkValues) Secret(s SecretContent) SecretContent {
	s.Name = fork.Rename(v.Project, s.Name)
	if content, isVariable := v.secrets[s.Name]; isVariable {
		s.Content = content
	}
	s.Content = []byte(fork.OwnHosts(v.Project, string(s.Content)))
	return s
}
