package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

// A Container is an instance of a Compose service.
type Container struct {
	Service *app.App // must not be modified
	app.Instance
}

// Name returns Docker's name for the container.
func (c Container) Name() string { return c.Service.ContainerName(c.Index) }

// ShortName returns the name without the project, which Docker Compose puts before the container's output.
func (c Container) ShortName() string {
	if c.Service.Origin.ContainerName != "" {
		return c.Name()
	}
	return strings.TrimPrefix(c.Name(), app.ProjectOf(c.Service.Name)+"-")
}

// IsUp reports whether 'compose ps' lists the container without --all.
func (c Container) IsUp() bool {
	return c.State != app.Completed && c.ContainerState() != app.ContainerCreated
}

// ExitCode returns the exit code of a container that has exited, and otherwise 0.
func (c Container) ExitCode() int {
	if c.LastExit == nil || c.ContainerState() != app.ContainerExited {
		return 0
	}
	return c.LastExit.Code
}

// StatusText describes the state as Docker does, such as "Up 5 minutes (healthy)" or "Exited (1) 2 hours ago".
func (c Container) StatusText(now time.Time) string {
	exit := cmp.Or(c.LastExit, &app.Exit{At: c.Since})
	up := "Up " + units.HumanDuration(now.Sub(cmp.Or(c.StartedAt, c.Since)))
	ago := units.HumanDuration(now.Sub(exit.At)) + " ago"
	switch state := c.ContainerState(); {
	case state == app.ContainerPaused, c.PausedFor != "":
		return up + " (Paused)"
	case c.Asleep():
		return up + " (Sleeping)"
	case state == app.ContainerRunning && c.Health == app.HealthStarting:
		return up + " (health: starting)"
	case state == app.ContainerRunning && c.Health != "":
		return fmt.Sprintf("%s (%s)", up, c.Health)
	case state == app.ContainerRunning:
		return up
	case state == app.ContainerRestarting:
		return fmt.Sprintf("Restarting (%d) %s", exit.Code, ago)
	case state == app.ContainerExited:
		return fmt.Sprintf("Exited (%d) %s", exit.Code, ago)
	case state == app.ContainerRemoving:
		return "Removal In Progress"
	}

	return "Created"
}

// Containers returns the containers of services, ordered by name. While an instance is being replaced, only the
// container that gets the requests is included.
func Containers(services []app.Status) (all []Container) {
	rank := func(a *app.App, in app.Instance) int {
		switch {
		case in.Leaving() || in.IsRolledBack(a.Revision):
			return 0
		case in.Ready():
			return 2
		}
		return 1
	}

	for i := range services {
		a := &services[i].App
		byIndex := map[int]app.Instance{}
		for index := 0; a.Stopped && !a.Compose && index < a.Instances; index++ { // a plain app keeps no stopped containers
			byIndex[index] = app.Instance{App: a.Name, Index: index, State: app.Completed, Since: a.CreatedAt}
		}

		for _, in := range services[i].Instances {
			other, taken := byIndex[in.Index]
			if !in.Stray && (!taken || cmp.Or(cmp.Compare(rank(a, in), rank(a, other)), cmp.Compare(in.Revision, other.Revision)) > 0) {
				byIndex[in.Index] = in
			}
		}

		for _, in := range byIndex {
			all = append(all, Container{a, in})
		}
	}

	slices.SortFunc(all, func(a, b Container) int { return strings.Compare(a.Name(), b.Name()) })
	return all
}

// A ProjectSummary is a line of 'compose ls'.
type ProjectSummary struct {
	Name        string
	Status      string // how many containers are in each state, such as "exited(1), running(2)"
	ConfigFiles string // separated by commas
}

// SummarizeProjects returns the Compose projects among apps, by name. Without all, only containers that are up count.
func SummarizeProjects(apps []app.Status, all bool) []ProjectSummary {
	states := map[string]map[string]int{}
	files := map[string][]string{}
	for _, c := range Containers(apps) {
		if c.Service.AppliedFrom == "" || (!all && !c.IsUp()) {
			continue
		}

		project := app.ProjectOf(c.Service.Name)
		if states[project] == nil {
			states[project] = map[string]int{}
		}

		states[project][c.ContainerState()]++
		for _, file := range c.Service.Origin.Files {
			if !slices.Contains(files[project], file) {
				files[project] = append(files[project], file)
			}
		}
	}

	summaries := []ProjectSummary{}
	for _, project := range slices.Sorted(maps.Keys(states)) {
		var counts []string
		for _, state := range slices.Sorted(maps.Keys(states[project])) {
			counts = append(counts, fmt.Sprintf("%s(%d)", state, states[project][state]))
		}
		summaries = append(summaries, ProjectSummary{project, strings.Join(counts, ", "), strings.Join(files[project], ",")})
	}
	return summaries
}

// Volumes returns the named volumes that a project's files have declared, ordered by ComposeName. If services are
// given, only their volumes are included.
func Volumes(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string) ([]app.VolumeStatus, error) {
	all, err := e.Brain.Volumes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}

	for i, v := range all {
		declared, _ := p.JudgeVolume(v, all, nil)
		if declared && v.ComposeName == "" && !v.IsAnonymous() { // it only gets that name with the next 'up'
			all[i].ComposeName = v.Project + "_" + v.Name
		}
	}

	all = slices.DeleteFunc(all, func(v app.VolumeStatus) bool {
		mounted := func(service string) bool { return slices.Contains(v.Apps, p.AppName(service)) }
		return v.Project != p.Name || v.ComposeName == "" || v.Removing || v.State == app.VolumeSpare ||
			(len(services) > 0 && !slices.ContainsFunc(services, mounted))
	})
	slices.SortFunc(all, func(a, b app.VolumeStatus) int { return strings.Compare(a.ComposeName, b.ComposeName) })
	return all, nil
}
