package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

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

// ReadProject returns what a project has.
func (e *Engine) ReadProject(ctx context.Context, name string) (ProjectContents, error) {
	apps, appsErr := e.Brain.Apps(ctx)
	schedules, schedulesErr := e.Brain.Schedules(ctx)
	tasks, tasksErr := e.Brain.Tasks(ctx)
	volumes, volumesErr := e.Brain.Volumes(ctx)
	repository, repositoryErr := e.Brain.Repository(ctx, name)
	repositoryErr = ignoreNotFound(repositoryErr)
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

// StopAll stops all apps of a project, each before those that it depends on.
func (e *Engine) StopAll(ctx context.Context, p ProjectContents) error {
	return e.StopServices(ctx, p.Apps, nil)
}

// StartAll starts a project's stopped apps. Compose services start as with 'compose start', after the other apps.
func (e *Engine) StartAll(ctx context.Context, p ProjectContents) error {
	var others []app.Status
	var services []string
	for _, s := range p.Apps {
		switch a := s.App; {
		case a.Origin.OneOff:
		case a.Compose && a.ApplySet != "":
			services = append(services, a.ServiceName())
		case a.Stopped:
			others = append(others, s)
		}
	}

	err := inOrder(ctx, others, dependsOn, func(s app.Status) error {
		return e.orderAndReport(ctx, s, app.Order{Action: app.OrderStart}, "Starting", "Started")
	})
	if len(services) == 0 {
		return err
	}
	return errors.Join(err, e.Start(ctx, ComposeProject{Name: p.Name}, services, UpOptions{}))
}

// StartAndAwait is StartAll, but returns when each app is ready or has completed.
func (e *Engine) StartAndAwait(ctx context.Context, p ProjectContents) error {
	if err := e.StartAll(ctx, p); err != nil {
		return err
	}

	atOnce := func(_, _ *app.App) bool { return false }
	return inOrder(ctx, p.Apps, atOnce, func(s app.Status) error {
		if s.App.Stopped && !s.App.Compose { // its start has waited already, which takes seconds without a health check
			return nil
		}
		_, err := e.AwaitReady(ctx, s.App.Name, s)
		return err
	})
}

// RemoveAll removes a project's apps, tasks and schedules, and stops following its repository. Volumes are only deleted on request,
// and never while another project's app mounts them. Variables, secrets and backups stay, because the data may need them.
func (e *Engine) RemoveAll(ctx context.Context, p ProjectContents, volumes bool) error {
	if p.Repository != "" { // first, or a commit could bring the apps back
		if err := ignoreNotFound(e.Brain.RemoveRepository(ctx, p.Name)); err != nil {
			return fmt.Errorf("stop following %s: %w", p.Repository, err)
		}
	}
	for _, s := range p.Schedules {
		if err := ignoreNotFound(e.Brain.RemoveSchedule(ctx, s.Name)); err != nil {
			return fmt.Errorf("remove the schedule %s: %w", s.Name, err)
		}
	}
	for _, t := range p.Tasks {
		if err := e.removeTask(ctx, t); err != nil {
			return fmt.Errorf("remove the task %s: %w", t.Name, err)
		}
	}

	bySet := map[string][]app.Status{}
	var databases []app.Status // can only be removed once nothing is bound to them
	for _, s := range p.Apps {
		if s.App.IsService() {
			databases = append(databases, s)
		} else {
			bySet[s.App.ApplySet] = append(bySet[s.App.ApplySet], s)
		}
	}
	if err := e.StopAll(ctx, p); err != nil {
		return err
	}
	for _, apps := range append(slices.Collect(maps.Values(bySet)), databases) {
		if len(apps) == 0 {
			continue
		}
		for i := range apps {
			apps[i].App.Stopped, apps[i].Instances = true, nil // so that they aren't stopped twice
		}
		if err := e.removeWithDrains(ctx, apps, nil, false); err != nil {
			return err
		}
	}

	if !volumes {
		return nil
	}
	return e.removeListedVolumes(ctx, p)
}

func (e *Engine) removeTask(ctx context.Context, t app.Task) error {
	if _, err := e.Brain.CancelTask(ctx, t.Name); err == nil {
		if err := AwaitTaskStopped(ctx, e.Brain, t.Name); err != nil {
			return ignoreNotFound(err)
		}
	}
	return ignoreNotFound(e.Brain.DeleteTask(ctx, t.Name)) // it reports what made the cancellation fail, unless the task had ended
}

// removeListedVolumes deletes the volumes that the user has been shown.
func (e *Engine) removeListedVolumes(ctx context.Context, p ProjectContents) error {
	var errs []error
	for _, v := range p.Volumes {
		if i := slices.IndexFunc(v.Apps, func(name string) bool { return app.ProjectOf(name) != p.Name }); i >= 0 {
			e.Progress.Warn("the volume %s is kept, because %s mounts it", v.VolumeKey, v.Apps[i])
			continue
		}
		if err := ignoreNotFound(e.Brain.RemoveVolume(ctx, v.ID)); err != nil {
			errs = append(errs, fmt.Errorf("remove the volume %s: %w", v.VolumeKey, err))
			continue
		}
		e.Progress.Info(" Volume %s Removed", v.VolumeKey)
	}
	return errors.Join(errs...)
}
