package deploys

import (
	"cmp"
	"context"
	"slices"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/internal/backoff"
)

// This file does what 'ltc project stop', 'start' and 'remove' do, for clients that have no engine.

// ProjectContents implements server.ProjectLifecycle.
func (r *Runner) ProjectContents(ctx context.Context, project string) (api.ProjectContents, error) {
	return r.onProject(ctx, project, func(context.Context, *apply.Engine, apply.ProjectContents) error { return nil })
}

// StopProject implements server.ProjectLifecycle.
func (r *Runner) StopProject(ctx context.Context, project string) (api.ProjectContents, error) {
	return r.takeDown(ctx, project, func(ctx context.Context, e *apply.Engine, p apply.ProjectContents) error { return e.StopAll(ctx, p) })
}

// StartProject implements server.ProjectLifecycle.
func (r *Runner) StartProject(ctx context.Context, project string) (api.ProjectContents, error) {
	if err := r.checkNoTakedown(project); err != nil {
		return api.ProjectContents{}, err
	}
	return r.onProject(ctx, project, func(ctx context.Context, e *apply.Engine, p apply.ProjectContents) error { return e.StartAll(ctx, p) })
}

// RemoveProject implements server.ProjectLifecycle.
func (r *Runner) RemoveProject(ctx context.Context, project string, volumes []string) (api.ProjectContents, error) {
	if r.project(project).Fork != nil {
		return api.ProjectContents{}, app.Invalid("%s is a fork: 'ltc fork remove %[1]s' removes it with its data", project)
	}

	return r.takeDown(ctx, project, func(ctx context.Context, e *apply.Engine, p apply.ProjectContents) error {
		p.Volumes = slices.DeleteFunc(p.Volumes, func(v app.VolumeStatus) bool { return !slices.Contains(volumes, v.ID) })
		return e.RemoveAll(ctx, p, len(p.Volumes) > 0)
	})
}

// A projectAction changes a project, which has the contents p.
type projectAction func(ctx context.Context, e *apply.Engine, p apply.ProjectContents) error

// unattendedTakedownTime is how long a takedown continues after its client has left. Nobody can cancel it then, and an app that
// doesn't stop must not block the project's deploys for long.
const unattendedTakedownTime = 5 * time.Minute

// takeDown is onProject for actions that stop apps, which a release would bring back. The error is an ErrConflict if a release is
// running. Meanwhile, deploys on the brain wait, and local ones are refused.
func (r *Runner) takeDown(request context.Context, project string, do projectAction) (api.ProjectContents, error) {
	if err := r.beginTakedown(project); err != nil {
		return api.ProjectContents{}, err
	}
	defer r.endTakedown(project)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(request), deployTimeout)
	defer cancel()
	defer context.AfterFunc(r.term, cancel)()
	defer context.AfterFunc(request, func() {
		backoff.Sleep(ctx, unattendedTakedownTime)
		cancel()
	})()

	release, err := r.projects.Acquire(ctx, project)
	if err != nil {
		return api.ProjectContents{}, err
	}
	defer release()

	return r.onProject(ctx, project, do)
}

func (r *Runner) beginTakedown(project string) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.takedowns[project] {
		return errTakedown(project)
	}
	for id, l := range r.running {
		rec, isStored := r.records.Get(id)
		if l.project == project && (!isStored || !rec.Ended()) {
			return errBusy(project)
		}
	}

	r.takedowns[project] = true
	return nil
}

func (r *Runner) endTakedown(project string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.takedowns, project)
}

// checkNoTakedown returns an ErrConflict while a project is being stopped or removed.
func (r *Runner) checkNoTakedown(project string) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.takedowns[project] {
		return errTakedown(project)
	}
	return nil
}

// errTurnTaken says what has a project's turn.
func (r *Runner) errTurnTaken(project string) error {
	return cmp.Or(r.checkNoTakedown(project), errBusy(project))
}

func errTakedown(project string) error {
	return app.Conflict("the project %s is being stopped or removed: try again when its apps have stopped", project)
}

// onProject calls do with the rights of the principal of ctx, and returns what the project has afterwards.
func (r *Runner) onProject(ctx context.Context, project string, do projectAction) (api.ProjectContents, error) {
	if err := (app.Project{Name: project}).Validate(); err != nil {
		return api.ProjectContents{}, err
	}

	var p apply.ProjectContents
	err := r.cfg.WithEngine(r.term, app.PrincipalFromContext(ctx), func(e *apply.Engine) (err error) {
		if p, err = e.ReadProject(ctx, project); err != nil {
			return err
		}
		if err := do(ctx, e, p); err != nil {
			return &api.Error{Message: apply.FailureText(err), Kinds: []error{err, app.ErrConflict}}
		}
		p, err = e.ReadProject(ctx, project)
		return err
	})
	return namesIn(p), err
}

func namesIn(p apply.ProjectContents) api.ProjectContents {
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
