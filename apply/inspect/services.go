// Package inspect reads what is deployed: a project's services, containers, logs, events, processes, ports and images. It only needs
// the API, and changes nothing.
package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/source"
)

// Services returns a project's apps in the cluster: the Compose services named in only, or else all for which
// p.Has is true. With orphans, the result includes inactive profiles and other files' services. A name that is neither
// in the files nor in the cluster is an error.
func Services(ctx context.Context, e *apply.Env, p source.ComposeProject, only []string, orphans bool) (apps []app.Status, err error) {
	if apps, err = e.Brain.Apps(ctx); err != nil {
		return nil, fmt.Errorf("list the services: %w", err)
	}

	found := map[string]bool{}
	other := func(name, set string) bool {
		found[name] = set != ""
		if set == "" || app.ProjectOf(name) != p.Name {
			return true
		}
		if len(only) > 0 {
			return !slices.ContainsFunc(only, func(service string) bool { return p.AppName(service) == name })
		}
		return !orphans && !p.Has(name)
	}

	apps = slices.DeleteFunc(apps, func(s app.Status) bool { return other(s.App.Name, s.App.ApplySet) })
	for _, service := range only {
		if name := p.AppName(service); !found[name] && (p.Files == nil || !p.Has(name)) {
			return nil, apply.Fail(apply.BadInput, &compose.NoServiceError{Service: service})
		}
	}
	return apps, nil
}

// The commands in this file act on the existing containers of a Compose project. No container is created, so changes in
// the files have no effect.

// ExistingApps returns the apps of a project, including orphans and one-off containers.
func ExistingApps(ctx context.Context, e *apply.Env, p source.ComposeProject) ([]app.Status, error) {
	apps, err := e.Brain.Apps(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the services: %w", err)
	}
	return slices.DeleteFunc(apps, func(s app.Status) bool { return s.App.ApplySet == "" || app.ProjectOf(s.App.Name) != p.Name }), nil
}

// HasContainer reports whether a service has a container in one of Docker's states.
func HasContainer(s app.Status, states ...string) bool {
	return slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return !in.Stray && slices.Contains(states, in.ContainerState()) })
}

// IsLive reports whether a service has a container that Docker lists without --all.
func IsLive(s app.Status) bool {
	return HasContainer(s, app.ContainerRunning, app.ContainerPaused, app.ContainerRestarting)
}

// ProjectContents are the things in a project that run, or start other things.
type ProjectContents struct {
	Name       string
	Apps       []app.Status
	Schedules  []app.Schedule
	Tasks      []app.Task
	Repository string             // the URL of the repository that it follows, or ""
	Volumes    []app.VolumeStatus // without spares, and without those that are being deleted
}

// IsEmpty reports whether the project has none of these things.
func (p ProjectContents) IsEmpty() bool {
	return len(p.Apps)+len(p.Schedules)+len(p.Tasks)+len(p.Volumes) == 0 && p.Repository == ""
}

// Project returns what a project has.
func Project(ctx context.Context, e *apply.Env, name string) (ProjectContents, error) {
	apps, appsErr := e.Brain.Apps(ctx)
	schedules, schedulesErr := e.Brain.Schedules(ctx)
	tasks, tasksErr := e.Brain.Tasks(ctx)
	volumes, volumesErr := e.Brain.Volumes(ctx)
	repository, repositoryErr := e.Brain.Repository(ctx, name)
	repositoryErr = apply.IgnoreNotFound(repositoryErr)
	if err := cmp.Or(appsErr, schedulesErr, tasksErr, volumesErr, repositoryErr); err != nil {
		return ProjectContents{}, fmt.Errorf("read the project %s: %w", name, err)
	}

	isElsewhere := func(full string) bool { return app.ProjectOf(full) != name }
	return ProjectContents{
		Name:       name,
		Repository: repository.URL,
		Apps:       slices.DeleteFunc(apps, func(s app.Status) bool { return isElsewhere(s.App.Name) || s.App.Image == "" }),
		Schedules:  slices.DeleteFunc(schedules, func(s app.Schedule) bool { return isElsewhere(s.Name) }),
		Tasks:      slices.DeleteFunc(tasks, func(t app.Task) bool { return isElsewhere(t.Name) }),
		Volumes: slices.DeleteFunc(volumes, func(v app.VolumeStatus) bool {
			return isElsewhere(v.Owner()) || v.Removing || v.State == app.VolumeSpare
		}),
	}, nil
}
