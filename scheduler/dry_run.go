package scheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// dryRunTimeout limits the time of one dry run.
const dryRunTimeout = 2 * time.Second

// DryRunCreate returns the changes that Create would make, or the same error as Create, without changing anything.
func (s *Scheduler) DryRunCreate(ctx context.Context, a app.App) (app.DryRun, error) {
	return s.dryRun(func() (app.App, app.StoreChange, error) {
		if err := s.checkNameFree(a.Name); err != nil && !s.failedToStart(a.Name) {
			return a, app.StoreChange{}, err
		}
		return s.newApp(ctx, a)
	})
}

// DryRunScale is a dry run of Scale.
func (s *Scheduler) DryRunScale(_ context.Context, name string, instances int) (app.DryRun, error) {
	if err := app.ValidateInstances(instances); err != nil {
		return app.DryRun{}, err
	}
	return s.dryRunChange(name, scaleTo(instances))
}

// DryRunUpdate is a dry run of Update.
func (s *Scheduler) DryRunUpdate(ctx context.Context, a app.App, o app.RolloutOptions) (app.DryRun, error) {
	return s.dryRunChange(a.Name, s.prepareUpdate(ctx, a, o))
}

func (s *Scheduler) dryRunChange(name string, do func(app.App) (app.App, app.StoreChange, error)) (app.DryRun, error) {
	return s.dryRun(func() (app.App, app.StoreChange, error) {
		was, ok := s.findApp(name)
		if !ok {
			return was, app.StoreChange{}, fmt.Errorf("app %q %w", name, app.ErrNotFound)
		}
		a, c, err := do(was)
		if err != nil {
			return a, c, err
		}
		return s.fitToQuota(was, a, c)
	})
}

// dryRun plans as if the result of change had been stored. The plans can take seconds, so they work on a
// copy of the state, and hold up no other change.
func (s *Scheduler) dryRun(change func() (app.App, app.StoreChange, error)) (app.DryRun, error) {
	a, in, err := s.dryRunInput(change)
	if err != nil {
		return app.DryRun{}, err
	}
	end := time.Now().Add(dryRunTimeout)
	return placement.DryRun(in, a, func() bool { return time.Now().Before(end) }), nil
}

// dryRunInput calls change with s.writeMu held, and returns the app and the input of a plan after it.
func (s *Scheduler) dryRunInput(change func() (app.App, app.StoreChange, error)) (app.App, placement.Input, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	a, c, err := change()
	if err != nil {
		return a, placement.Input{}, err
	}
	if err := s.admit(s.withApp(c, a)); err != nil {
		return a, placement.Input{}, err
	}

	cells, _ := s.cfg.Members()
	now := time.Now()
	f := s.planInput(cells, now)
	f.Stopping = s.stoppingByCell(now)
	f.Apps = slices.DeleteFunc(f.Apps, func(other app.App) bool { return other.Name == a.Name })
	f.Apps = append(f.Apps, a)
	f.Instances = slices.DeleteFunc(f.Instances, func(in placement.Instance) bool { return slices.Contains(c.DeletePlacements, in.ID) })
	for _, r := range c.PutRevisions {
		f.Revisions[app.RevisionKey{App: a.Name, Number: r.App.Revision}] = &r.App
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes.ToShare(&a) {
		f.VolumeCells[v.VolumeKey] = v.Cell
	}
	return a, f, nil
}

// stoppingByCell returns stoppingResources of each cell.
func (s *Scheduler) stoppingByCell(now time.Time) map[string]app.Resources {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, attempts := s.taskInput(now)
	all := make(map[string]app.Resources, len(s.reports))
	for cell := range s.reports {
		all[cell] = s.stoppingResources(cell, attempts)
	}
	return all
}
