package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/backoff"
	"lattice/scheduler/volumes"
)

// Strays returns instances that cells run but this brain's store doesn't know, such as
// instances started by a brain that was replaced.
func (s *Scheduler) Strays() []app.Instance {
	s.mu.Lock()
	defer s.mu.Unlock()

	strays := []app.Instance{}
	for _, r := range s.reports {
		for _, in := range r.Instances {
			if _, placed := s.placements[in.ID]; in.Stray && !placed {
				strays = append(strays, in)
			}
		}
	}

	slices.SortFunc(strays, func(a, b app.Instance) int {
		return cmp.Or(strings.Compare(a.Cell, b.Cell), strings.Compare(a.ID, b.ID))
	})
	return strays
}

// straysWait is how long a command waits for cells to say which of their instances are strays.
const straysWait = 10 * time.Second

// awaitStrays lets the cells of a brain that has just started catch up. Otherwise an 'adopt' right after a restore finds nothing.
func (s *Scheduler) awaitStrays(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, straysWait)
	defer cancel()

	for time.Since(s.started) < s.cfg.RestartGrace && s.mayLackStrays() {
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
}

// mayLackStrays reports whether a cell has yet to report, or to compare an instance with this brain's desired state. Once it has,
// an instance without a placement is either a stray or stopping.
func (s *Scheduler) mayLackStrays() bool {
	if len(s.CellsWithoutReport()) > 0 {
		return true
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	isUndecided := func(in app.Instance) bool {
		return s.placements[in.ID] == nil && in.Task == nil && !in.Stray && !in.Stopping
	}
	for id, c := range s.knownCells {
		r, heard := s.reports[id]
		if c.State == app.CellAlive && (!heard || slices.ContainsFunc(r.Instances, isUndecided)) {
			return true
		}
	}
	return false
}

// selectStrays returns the strays of an app, or all strays if name is empty. The error is
// app.ErrNotFound if there are none.
func (s *Scheduler) selectStrays(name string) ([]app.Instance, error) {
	strays := slices.DeleteFunc(s.Strays(), func(in app.Instance) bool { return (name != "" && in.App != name) || in.Stopping })
	if len(strays) > 0 {
		return strays, nil
	}
	if name == "" {
		return nil, fmt.Errorf("strays %w", app.ErrNotFound)
	}
	return nil, fmt.Errorf("strays of app %q %w", name, app.ErrNotFound)
}

// StrayAssignments returns the assignments that cells report for their strays, by placement ID.
func (s *Scheduler) StrayAssignments() map[string]wire.Assignment {
	s.mu.Lock()
	defer s.mu.Unlock()
	orders := map[string]wire.Assignment{}
	for _, r := range s.reports {
		for _, as := range r.Strays {
			orders[as.ID] = as
		}
	}
	return orders
}

// Discard stops the strays of an app, or all strays if name is empty, and returns the affected instances.
func (s *Scheduler) Discard(ctx context.Context, name string) ([]app.Instance, error) {
	s.awaitStrays(ctx)
	strays, err := s.selectStrays(name)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	for _, in := range strays {
		s.discard(in)
	}
	return strays, nil
}

// discard tells a cell to stop a stray. The caller holds s.mu.
func (s *Scheduler) discard(in app.Instance) {
	putNested(s.discardStrays, in.Cell, in.ID, true)
	s.notifyCell(in.Cell)
}

// removeStoppedStrays drops discarded strays that the cell no longer reports. The caller
// holds s.mu.
func (s *Scheduler) removeStoppedStrays(r wire.CellReport) {
	for id := range s.discardStrays[r.Cell] {
		if !slices.ContainsFunc(r.Instances, func(in app.Instance) bool { return in.ID == id }) {
			delete(s.discardStrays[r.Cell], id)
		}
	}
}

// isAssignmentOf reports whether an assignment from a stray's cell is the stray's, and agrees with it.
func isAssignmentOf(as *wire.Assignment, in *app.Instance) bool {
	isSameKind := in.Task != nil || (as.Task == nil && as.App.Revision == in.Revision && as.Index == in.Index)
	return as.ID == in.ID && as.App.Name == in.App && isSameKind
}

// settleStrays deals with the strays that need no decision by an admin. A stray whose volume is now in use elsewhere is stopped.
// A stray that only keeps an identical instance from starting takes that instance's place, so its cell gets nothing that it
// hasn't been given already. The caller holds s.writeMu.
func (s *Scheduler) settleStrays() error {
	var steps []volumes.Step
	replaced := map[string]bool{}

	s.mu.Lock()
	for cell, r := range s.reports {
		for _, as := range r.Strays {
			in := s.index.reportedByApp[as.App.Name][reportKey{cell, as.ID}]
			if in == nil || !in.Stray || in.Stopping || !isAssignmentOf(&as, in) || s.placements[as.ID] != nil || s.discardStrays[cell][as.ID] {
				continue
			}

			e := app.Event{Kind: app.EventAppUpdated, App: in.App, Index: app.NoIndex, Cell: cell}
			if s.volumes.HasLeft(cell, as) {
				s.discard(*in)
				s.cfg.Log.Info("stopping a stray whose volume is now in use elsewhere", "app", in.App, "instance", in.Index, "cell", cell)
			} else if p, ok := s.waitingTwin(in, as); ok && !replaced[p.ID] && !replaced[as.ID] {
				replaced[p.ID] = true
				replaced[as.ID] = true
				c := app.StoreChange{DeletePlacements: []string{p.ID}}
				p.ID = as.ID
				c.PutPlacements = []app.Placement{p}
				e.Message = fmt.Sprintf("adopted instance %d on cell %s, which this brain did not know", in.Index, cell)
				steps = append(steps, volumes.Step{Change: c, Events: []app.Event{e}})
			}
		}
	}
	s.mu.Unlock()
	return volumeHost{s}.WriteSteps(steps)
}

// waitingTwin returns a placement that waits for a stray's data or ports, with the same settings and volumes. The caller holds s.mu.
func (s *Scheduler) waitingTwin(in *app.Instance, as wire.Assignment) (app.Placement, bool) {
	var volumeChanges volumes.Step
	if in.Task != nil || in.State == app.Completed || s.apps[in.App].Stopped || s.checkStrayRole(&as) != nil {
		return app.Placement{}, false
	}

	for p := range s.placementsOf(in.App) {
		if twin, _ := s.reportedInstance(p); p.Cell != in.Cell || p.Index != in.Index || p.Ended != nil || twin.Started() {
			continue
		}

		canRenumber := p.Revision == in.Revision || !as.ChangedAt.IsZero() // see wire.Assignment.ChangedAt
		if spec := s.specOf(p); canRenumber && spec.Spec.Equal(as.App.Spec) && spec.MustHandOver(&spec, spec.AllowOverlap) {
			return p, s.volumes.Adopt(&volumeChanges, in.Cell, as) == nil && volumeChanges.Change.Empty()
		}
	}
	return app.Placement{}, false
}
