package scheduler

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// An adoption collects the changes that add strays to the store.
type adoption struct {
	assignments map[reportKey]wire.Assignment // the assignments that cells report for strays
	apps        map[string]app.App            // restored apps by name, at their newest revision
	tasks       []app.Task

	revisions  []app.Revision
	placements []app.Placement
	adopted    []app.Instance
	err        error
}

// add adopts a stray. exists says that the store already has an app or task of that name.
func (a *adoption) add(in app.Instance, exists bool) {
	stray, known := a.assignments[reportKey{in.Cell, in.ID}]
	spec := stray.App
	switch {
	case exists:
		if !errors.Is(a.err, app.ErrExists) {
			a.err = fmt.Errorf("app or task %q %w: discard its strays, or remove the app or delete the task and adopt again", in.App, app.ErrExists)
		}
		return
	case !known:
		a.err = errors.Join(a.err, fmt.Errorf("%s/%d: its cell does not know its spec: %w", in.App, in.Index, app.ErrNotFound))
		return
	case in.Task != nil:
		a.addTask(in, stray)
		return
	}

	spec.AppStatus = app.AppStatus{
		Revision: spec.Revision, CreatedAt: spec.CreatedAt, HostLabel: spec.HostLabel, ProjectHosts: spec.ProjectHosts,
		Stopped: spec.Stopped && spec.Compose, Orders: spec.Orders,
	}
	if !slices.ContainsFunc(a.revisions, func(r app.Revision) bool { return r.App.Name == spec.Name && r.App.Revision == spec.Revision }) {
		a.revisions = append(a.revisions, app.Revision{App: spec, At: time.Now().UTC(), Cause: "adopted"})
	}

	instances := max(in.Index+1, spec.Instances, a.apps[in.App].Instances)
	if newest, ok := a.apps[in.App]; ok && newest.Revision > spec.Revision {
		spec = newest
	}
	spec.Instances = instances
	a.apps[in.App] = spec
	a.placements = append(a.placements, app.Placement{
		ID: in.ID, App: in.App, Index: in.Index, Cell: in.Cell, Revision: in.Revision, At: time.Now().UTC(),
	})
	a.adopted = append(a.adopted, in)
}

// addTask restores a task with the stray as its last attempt.
func (a *adoption) addTask(in app.Instance, stray wire.Assignment) {
	now := time.Now().UTC()
	t := app.Task{Name: stray.App.Name, App: stray.App}
	if stray.Task != nil {
		t.TaskOptions = stray.Task.TaskOptions
	}
	t = t.WithDefaults()
	t.State = app.Claimed
	t.CreatedAt = now
	t.Attempts = []app.Attempt{{ID: in.ID, Cell: in.Cell, At: now}}
	a.tasks = append(a.tasks, t)
	a.adopted = append(a.adopted, in)
}

func (a *adoption) change() app.StoreChange {
	return app.StoreChange{
		PutTasks: a.tasks, PutApps: slices.Collect(maps.Values(a.apps)), PutRevisions: a.revisions, PutPlacements: a.placements,
	}
}
