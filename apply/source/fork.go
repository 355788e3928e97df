package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/provided"
	"lattice/apply"
	"lattice/apply/manifest"
)

// This file lets the files of a project be deployed to its forks. Package directories has the rules for their directories.

// projectWith returns as much of a project as its variables tell, which is enough for the names in a fork.
func projectWith(name string, vars app.ProjectVariables) app.Project {
	p := app.Project{Name: name}
	if parent := vars.Provided[provided.ForkOf]; parent != "" {
		p.Fork = &app.Fork{Parent: parent}
	}
	return p
}

// target returns the project that the user has chosen, or "".
func (src *Source) target() string { return cmp.Or(src.Project, src.CurrentProject) }

// renameForFork moves the apps and log drains that an app file names with the parent's project into the fork that is the target.
// If the cluster can't be asked, EnterForks refuses them.
func (d *Files) renameForFork(ctx context.Context, specs []manifest.Spec, drains []app.LogDrain) {
	target := d.Source.target()
	isElsewhere := slices.ContainsFunc(specs, func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) != target })
	if !isElsewhere && len(drains) == 0 {
		return
	}

	vars, _ := d.Source.variablesOf(ctx, target)
	if p := projectWith(target, vars); p.Fork != nil {
		rename := func(name string) string { return fork.Rename(p, name) }
		renameApps(specs, rename)
		renameLogDrains(drains, rename)
	}
}

// Forks returns the forks that the files have apps for.
func (f *Files) Forks(state apply.State) []app.Project {
	return slices.DeleteFunc(slices.Clone(state.Projects), func(p app.Project) bool {
		return p.Fork == nil || !slices.ContainsFunc(f.Specs, func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) == p.Name })
	})
}

// EnterForks adapts the files as a whole to the forks that they are for. Plan does that for each app.
func (f *Files) EnterForks(ctx context.Context, state apply.State) error {
	target := state.Project(f.Source.target())
	for _, s := range f.Specs {
		if err := checkTarget(target, app.ProjectOf(s.App.Name)); err != nil {
			return err
		}
	}

	f.LogDrains = slices.DeleteFunc(f.LogDrains, func(drain app.LogDrain) bool {
		name, project := app.SplitName(drain.Name)
		isLeftOut := state.Project(project).Fork != nil || (target.Fork != nil && project == target.Fork.Parent)
		if isLeftOut {
			f.LeftOut = append(f.LeftOut, "the log drain "+name)
		}
		return isLeftOut
	})

	f.forkURLs = map[string]fork.Replacements{}
	for _, p := range f.Forks(state) {
		vars, err := f.Source.variablesOf(ctx, p.Name)
		if err != nil {
			return err
		}

		// Without a domain there are no files, but only the project's variables, which are the fork's own already.
		if routers := provided.AddressesIn(vars).Routers; routers.Domain != "" {
			f.forkURLs[p.Name] = fork.URLsInDeploys(p, vars, routers)
		}

		f.Set = fork.SetName(p, f.Set)
		f.Source.Directories = "" // nothing is mounted or converted
		f.Source.KeepMounted = nil
		for i := range f.Specs {
			if a := &f.Specs[i].App; app.ProjectOf(a.Name) == p.Name {
				*a = fork.WithVariables(fork.OnOneCell(f.forkURLs[p.Name].InApp(*a)), vars.ForkEnv())
			}
		}
	}
	return nil
}

// SecretInFork returns the content of one of the files' secrets with the hosts and URLs of the fork p.
func (f *Files) SecretInFork(p app.Project, content []byte) []byte {
	return []byte(fork.OwnHosts(p, f.forkURLs[p.Name].InText(string(content))))
}

// checkTarget returns a Failure if the user works in a fork, and the project that the files name is its parent.
func checkTarget(target app.Project, project string) error {
	if target.Fork == nil || project != target.Fork.Parent {
		return nil
	}
	return &apply.Failure{
		Kind: apply.BadInput,
		Err:  fmt.Errorf("your project is the fork %s, but the files would change its parent %s", target.Name, project),
		Hint: fmt.Sprintf("add --project %s or --project %s", target.Name, project),
	}
}

// CheckComposeTarget returns a Failure if the user works in a fork, and p is its parent only because of the files or their directory.
func CheckComposeTarget(ctx context.Context, e *apply.Env, p ComposeProject) error {
	if p.target == "" || p.target == p.Name {
		return nil
	}

	projects, err := e.Brain.Projects(ctx)
	if err != nil {
		return fmt.Errorf("list the projects: %w", err)
	}
	return checkTarget(apply.State{Projects: projects}.Project(p.target), p.Name)
}

// WithVolumesOf returns p with the names that its volumes have in a project, if that is a fork.
func (p ComposeProject) WithVolumesOf(project app.Project) ComposeProject {
	if project.Fork == nil || p.Files == nil {
		return p
	}

	external := externalMounts(*p.Files)
	p.Files = new(*p.Files)
	p.Files.ExternalVolumes = nil
	p.Files.Specs = slices.Clone(p.Files.Specs)
	for i, s := range p.Files.Specs {
		s.App.Volumes = slices.Clone(s.App.Volumes)
		UseExternalVolumes(&s.App, app.App{}, external, apply.State{Projects: []app.Project{project}})
		p.Files.Specs[i].App, _ = fork.Confine(project, s.App)
	}
	return p
}
