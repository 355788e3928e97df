package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/inspect"
)

// StopAll stops all apps of a project, each before those that it depends on.
func StopAll(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
	return StopServices(ctx, e, p.Apps, nil)
}

// RemoveAll removes a project's apps, tasks and schedules, and stops following its repository. Volumes are only deleted on request,
// and never while another project's app mounts them. Variables, secrets and backups stay, because the data may need them.
func RemoveAll(ctx context.Context, e *apply.Env, p inspect.ProjectContents, volumes bool) error {
	if p.Repository != "" { // first, or a commit could bring the apps back
		if err := apply.IgnoreNotFound(e.Brain.RemoveRepository(ctx, p.Name)); err != nil {
			return fmt.Errorf("stop following %s: %w", p.Repository, err)
		}
	}
	for _, s := range p.Schedules {
		if err := apply.IgnoreNotFound(e.Brain.RemoveSchedule(ctx, s.Name)); err != nil {
			return fmt.Errorf("remove the schedule %s: %w", s.Name, err)
		}
	}
	for _, t := range p.Tasks {
		if err := RemoveTask(ctx, e, t); err != nil {
			return fmt.Errorf("remove the task %s: %w", t.Name, err)
		}
	}

	bySet := map[string][]app.Status{}
	var databases []app.Status // can only be removed once nothing is bound to them
	for _, s := range p.Apps {
		if s.App.IsDatabase() {
			databases = append(databases, s)
		} else {
			bySet[s.App.ApplySet] = append(bySet[s.App.ApplySet], s)
		}
	}
	if err := StopAll(ctx, e, p); err != nil {
		return err
	}
	for _, apps := range append(slices.Collect(maps.Values(bySet)), databases) {
		if len(apps) == 0 {
			continue
		}
		for i := range apps {
			apps[i].App.Stopped, apps[i].Instances = true, nil // so that they aren't stopped twice
		}
		if err := RemoveWithDrains(ctx, e, apps, nil, false); err != nil {
			return err
		}
	}

	if !volumes {
		return nil
	}
	return removeListedVolumes(ctx, e, p)
}

// RemoveTask cancels a task, waits until its container is gone, and deletes it.
func RemoveTask(ctx context.Context, e *apply.Env, t app.Task) error {
	if _, err := e.Brain.CancelTask(ctx, t.Name); err == nil {
		if err := await.TaskStopped(ctx, e.Brain, t.Name); err != nil {
			return apply.IgnoreNotFound(err)
		}
	}
	return apply.IgnoreNotFound(e.Brain.DeleteTask(ctx, t.Name)) // it reports what made the cancellation fail, unless the task had ended
}

// removeListedVolumes deletes the volumes that the user has been shown.
func removeListedVolumes(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
	var errs []error
	for _, v := range p.Volumes {
		if i := slices.IndexFunc(v.Apps, func(name string) bool { return app.ProjectOf(name) != p.Name }); i >= 0 {
			e.Progress.Warn("the volume %s is kept, because %s mounts it", v.VolumeKey, v.Apps[i])
			continue
		}
		if err := apply.IgnoreNotFound(e.Brain.RemoveVolume(ctx, v.ID)); err != nil {
			errs = append(errs, fmt.Errorf("remove the volume %s: %w", v.VolumeKey, err))
			continue
		}
		e.Progress.Info(" Volume %s Removed", v.VolumeKey)
	}
	return errors.Join(errs...)
}
