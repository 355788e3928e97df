package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/human"
	"lattice/app/provided"
	"lattice/apply/manifest"
)

// This file lets the files of a project be deployed to its forks. bind_fork.go has the rules for their directories.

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
// If the cluster can't be asked, enterForks refuses them.
func (d *Files) renameForFork(ctx context.Context, specs []manifest.Spec, drains []app.LogDrain) {
	target := d.source.target()
	isElsewhere := slices.ContainsFunc(specs, func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) != target })
	if !isElsewhere && len(drains) == 0 {
		return
	}

	vars, _ := d.source.variablesOf(ctx, target)
	if p := projectWith(target, vars); p.Fork != nil {
		rename := func(name string) string { return fork.Rename(p, name) }
		renameApps(specs, rename)
		renameLogDrains(drains, rename)
	}
}

// forks returns the forks that the files have apps for.
func (f *Files) forks(state State) []app.Project {
	return slices.DeleteFunc(slices.Clone(state.Projects), func(p app.Project) bool {
		return p.Fork == nil || !slices.ContainsFunc(f.specs, func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) == p.Name })
	})
}

// enterForks adapts the files as a whole to the forks that they are for. Plan does that for each app.
func (f *Files) enterForks(ctx context.Context, state State) error {
	target := state.project(f.source.target())
	for _, s := range f.specs {
		if err := checkTarget(target, app.ProjectOf(s.App.Name)); err != nil {
			return err
		}
	}

	f.logDrains = slices.DeleteFunc(f.logDrains, func(drain app.LogDrain) bool {
		name, project := app.SplitName(drain.Name)
		isLeftOut := state.project(project).Fork != nil || (target.Fork != nil && project == target.Fork.Parent)
		if isLeftOut {
			f.leftOut = append(f.leftOut, "the log drain "+name)
		}
		return isLeftOut
	})

	for _, p := range f.forks(state) {
		vars, err := f.source.variablesOf(ctx, p.Name)
		if err != nil {
			return err
		}

		f.set = fork.SetName(p, f.set)
		f.source.Directories = "" // nothing is mounted or converted
		f.source.KeepMounted = nil
		for i := range f.specs {
			if a := &f.specs[i].App; app.ProjectOf(a.Name) == p.Name {
				*a = fork.WithVariables(fork.OnOneCell(*a), vars.ForkEnv())
			}
		}
	}
	return nil
}

// checkTarget returns a Failure if the user works in a fork, and the project that the files name is its parent.
func checkTarget(target app.Project, project string) error {
	if target.Fork == nil || project != target.Fork.Parent {
		return nil
	}
	return &Failure{
		Kind: BadInput,
		Err:  fmt.Errorf("your project is the fork %s, but the files would change its parent %s", target.Name, project),
		Hint: fmt.Sprintf("add --project %s or --project %s", target.Name, project),
	}
}

// CheckComposeTarget returns a Failure if the user works in a fork, and p is its parent only because of the files or their directory.
func (e *Engine) CheckComposeTarget(ctx context.Context, p ComposeProject) error {
	if p.target == "" || p.target == p.Name {
		return nil
	}

	projects, err := e.Brain.Projects(ctx)
	if err != nil {
		return fmt.Errorf("list the projects: %w", err)
	}
	return checkTarget(State{Projects: projects}.project(p.target), p.Name)
}

// adapt returns an app of the files as it may run in its project, and records what that leaves out.
func (d *Deployment) adapt(p app.Project, a app.App) app.App {
	if p.Fork == nil {
		return a
	}
	a, leftOut := fork.Adapt(p, a)
	d.leftOut = append(d.leftOut, leftOut...)
	return a
}

// reportForks tells the user that a deployment is for a fork, and what that doesn't get.
func (e *Engine) reportForks(d *Deployment, state State) {
	for _, p := range d.files.forks(state) {
		e.Progress.Info("%s is a fork of %s, and %s.", p.Name, p.Fork.Parent, describeExpiry(*p.Fork))
	}

	if leftOut := slices.Concat(d.leftOut, d.files.leftOut); len(leftOut) > 0 && !d.options.DepsOnly {
		e.Progress.Info("The fork doesn't get %s.", strings.Join(leftOut, ", "))
	}
}

// describeExpiry says when a fork ends, as the rest of a sentence about it.
func describeExpiry(f app.Fork) string {
	switch {
	case !f.ExpiresAt.IsZero():
		return "is deleted with its data in " + human.Age(max(time.Until(f.ExpiresAt), 0))
	case f.Purpose == app.ForkPreview:
		return "is deleted with its data when you delete its branch"
	}
	return "doesn't expire"
}

// volumesFor returns the volumes that a project can find by name. A fork only finds its own, and nobody else finds those.
func (s State) volumesFor(project string) []app.VolumeStatus {
	isFork := s.project(project).Fork != nil
	return slices.DeleteFunc(slices.Clone(s.Volumes), func(v app.VolumeStatus) bool {
		owner := app.ProjectOf(v.Owner())
		return owner != project && (isFork || s.project(owner).Fork != nil)
	})
}

// withVolumesOf returns p with the names that its volumes have in a project, if that is a fork.
func (p ComposeProject) withVolumesOf(project app.Project) ComposeProject {
	if project.Fork == nil || p.Files == nil {
		return p
	}

	external := externalMounts(*p.Files)
	p.Files = new(*p.Files)
	p.Files.ExternalVolumes = nil
	p.Files.Specs = slices.Clone(p.Files.Specs)
	for i, s := range p.Files.Specs {
		s.App.Volumes = slices.Clone(s.App.Volumes)
		useExternalVolumes(&s.App, app.App{}, external, State{Projects: []app.Project{project}})
		p.Files.Specs[i].App, _ = fork.Confine(project, s.App)
	}
	return p
}
