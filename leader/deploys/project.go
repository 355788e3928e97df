package deploys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/inspect"
	"lattice/internal/backoff"
	"lattice/operations"
)

// This file stops, starts and removes projects. The callers have the project's claim.

// ProjectContents implements server.ProjectLifecycle.
func (r *Runner) ProjectContents(ctx context.Context, project string) (api.ProjectContents, error) {
	return r.onProject(ctx, project, func(context.Context, *apply.Env, inspect.ProjectContents) error { return nil })
}

// projectRecovery finishes a stop, a start or a removal by running it again. Its state has what a removal removes.
var projectRecovery = operations.Recovery[api.ProjectContents]{
	Kinds: []app.OperationKind{app.OperationStop, app.OperationStart, app.OperationRemoval},
}

// StopProject implements server.ProjectLifecycle.
func (r *Runner) StopProject(ctx context.Context, project string) (api.ProjectContents, error) {
	return r.onProject(ctx, project, func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
		projectRecovery.Checkpoint(ctx, api.ProjectContents{})
		return control.StopAll(ctx, e, p)
	})
}

// StartProject implements server.ProjectLifecycle.
func (r *Runner) StartProject(ctx context.Context, project string) (api.ProjectContents, error) {
	return r.onProject(ctx, project, func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
		projectRecovery.Checkpoint(ctx, api.ProjectContents{})
		return execute.StartAll(ctx, e, p)
	})
}

// RemoveProject implements server.ProjectLifecycle.
func (r *Runner) RemoveProject(ctx context.Context, project string, volumes []string) (api.ProjectContents, error) {
	if r.project(project).Fork != nil {
		return api.ProjectContents{}, app.WithRemedies(app.Invalid("%s is a fork", project),
			app.NewRemedy("removes it with its data", "fork", "remove", project))
	}

	return r.onProject(ctx, project, func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
		p.Volumes = slices.DeleteFunc(p.Volumes, func(v app.VolumeStatus) bool { return !slices.Contains(volumes, v.ID) })
		projectRecovery.Checkpoint(ctx, namesIn(p))
		return r.removeAll(ctx, e, p)
	})
}

// removeAll removes the contents of a project, and then what only served those: its previews, the images that were built for it, and
// the alerts about its releases.
func (r *Runner) removeAll(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
	if err := control.RemoveAll(ctx, e, p, len(p.Volumes) > 0); err != nil {
		return err
	}

	previews, err := r.cfg.RemovePreviews(ctx, p.Name)
	for _, name := range previews {
		e.Progress.Info(" Fork %s Removed", name)
	}
	if err != nil {
		return err
	}

	built, err := r.markRemoved(p.Name)
	if err != nil { // the removal itself matters most when the brain's disk is full
		e.Progress.Warn("alerts about its releases may stay: %v", err)
	}
	pruned, err := r.cfg.Registry.PruneBuilt(ctx, p.Name, built)
	if err != nil {
		e.Progress.Warn("the images that were built for it stay: %v", err)
	}
	for _, image := range pruned.Images {
		e.Progress.Info(" Image %s Removed", image.Name)
	}
	return nil
}

// markRemoved records in the releases of a project that it was removed, and returns the digests of the images that they have built.
func (r *Runner) markRemoved(project string) (built []string, err error) {
	err = r.records.Change(func(changes map[string]*record) error {
		for _, rec := range r.historyOf(project) {
			built = append(built, rec.Built...)
			if rec.Ended() && !rec.ProjectRemoved {
				rec.ProjectRemoved = true
				changes[rec.ID] = &rec
			}
		}
		return nil
	})
	return built, err
}

// finishRemoval removes what is left of the contents that a removal has begun with, and nothing that was created since.
func (r *Runner) finishRemoval(ctx context.Context, project string, listed api.ProjectContents) (api.ProjectContents, error) {
	return r.onProject(ctx, project, func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
		p.Apps = slices.DeleteFunc(p.Apps, func(s app.Status) bool { return !slices.Contains(listed.Apps, s.App.Name) })
		p.Schedules = slices.DeleteFunc(p.Schedules, func(s app.Schedule) bool { return !slices.Contains(listed.Schedules, s.Name) })
		p.Tasks = slices.DeleteFunc(p.Tasks, func(t app.Task) bool { return !slices.Contains(listed.Tasks, t.Name) })
		p.Volumes = slices.DeleteFunc(p.Volumes, func(v app.VolumeStatus) bool { return listed.Volumes[v.ID] == "" })
		if p.Repository != listed.Repository {
			p.Repository = ""
		}
		return r.removeAll(ctx, e, p)
	})
}

// finishOnProject is the settler of projectRecovery.
func (r *Runner) finishOnProject(ctx context.Context, o app.Operation, listed api.ProjectContents) error {
	if err := r.repeatOnProject(ctx, o, listed); err != nil {
		return fmt.Errorf("it wasn't finished ('ltc list --project %s' shows what is left): %w", o.Projects[0], err)
	}
	return nil
}

// repeatOnProject runs o again, for as long as its user may.
func (r *Runner) repeatOnProject(ctx context.Context, o app.Operation, listed api.ProjectContents) error {
	project := o.Projects[0]
	editor := func() (app.Principal, error) {
		who, err := r.user(o.User, o.UserID)
		if err != nil {
			return who, err
		}
		return who, who.CheckEdit(project)
	}
	who, err := editor()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(app.WithPrincipal(ctx, who))
	defer cancel(nil)
	go func() {
		for backoff.Sleep(ctx, 100*time.Millisecond) {
			if _, err := editor(); err != nil {
				cancel(err)
			}
		}
	}()

	switch o.Kind {
	case app.OperationStop:
		_, err = r.StopProject(ctx, project)
	case app.OperationStart:
		_, err = r.StartProject(ctx, project)
	default:
		_, err = r.finishRemoval(ctx, project, listed)
	}
	return err
}

// A projectAction changes a project, which has the contents p.
type projectAction func(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error

// A projectProgress passes what an engine does on to the output of an operation, which may be nil.
type projectProgress struct {
	apply.Silent
	op *operations.Op
}

func (p projectProgress) Info(format string, args ...any)       { p.op.Printf(format, args...) }
func (p projectProgress) Warn(format string, args ...any)       { p.op.Printf("warning: "+format, args...) }
func (p projectProgress) Success(_, format string, args ...any) { p.op.Printf(format, args...) }

// onProject calls do with the rights of the principal of ctx, and returns what the project has afterwards.
func (r *Runner) onProject(ctx context.Context, project string, do projectAction) (api.ProjectContents, error) {
	if err := (app.Project{Name: project}).Validate(); err != nil {
		return api.ProjectContents{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, deployTimeout)
	defer cancel()

	var p inspect.ProjectContents
	err := r.cfg.WithEngine(r.term, app.PrincipalFromContext(ctx), func(e *apply.Env) (err error) {
		e.Unattended = true // the next leader may go on, and otherwise the error says what is left
		e.Progress = projectProgress{op: operations.FromContext(ctx)}
		if p, err = inspect.Project(ctx, e, project); err != nil {
			return err
		}
		err = do(ctx, e, p)
		if errors.Is(err, context.Canceled) && ctx.Err() != nil {
			return fmt.Errorf("%w, and %s", context.Cause(ctx), r.describeApps(project))
		}
		if err != nil {
			return &api.Error{Message: apply.FailureText(err), Kinds: []error{err, app.ErrConflict}}
		}
		p, err = inspect.Project(ctx, e, project)
		return err
	})
	return namesIn(p), err
}

// describeApps says how far a stop, a start or a removal has got.
func (r *Runner) describeApps(project string) string {
	var states []string
	for _, name := range r.cfg.Scheduler.AppNames(project) {
		switch a := r.appNow(name); {
		case a == nil:
		case a.Stopped:
			states = append(states, name+" stopped")
		default:
			states = append(states, name+" started")
		}
	}

	if len(states) == 0 {
		return "it has left no apps"
	}
	return "it has left " + strings.Join(states, ", ")
}

func namesIn(p inspect.ProjectContents) api.ProjectContents {
	names := api.ProjectContents{Repository: p.Repository, Volumes: map[string]string{}}
	for _, s := range p.Apps {
		names.Apps = append(names.Apps, s.App.Name)
	}
	for _, s := range p.Schedules {
		names.Schedules = append(names.Schedules, s.Name)
	}
	for _, t := range p.Tasks {
		names.Tasks = append(names.Tasks, t.Name)
	}
	for _, v := range p.Volumes {
		names.Volumes[v.ID] = v.VolumeKey.String()
	}
	return names
}
