package scheduler

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// rebalancing is the state of a rebalance. It is guarded by Scheduler.mu.
type rebalancing struct {
	maxInFlight int             // instances that may move at the same time; 0: no rebalance is running
	moving      map[string]bool // IDs of placements that stop when their replacement is healthy
}

// RebalanceStatus returns which instances Rebalance would move, or still has to move.
func (s *Scheduler) RebalanceStatus() app.RebalanceStatus {
	cells, _ := s.cfg.Members()
	f := s.planInput(cells, time.Now())
	moves := placement.PlanRebalance(f, 0)
	s.mu.Lock()
	defer s.mu.Unlock()
	return app.RebalanceStatus{
		Running:  s.rebalancing.maxInFlight > 0,
		InFlight: len(s.rebalancing.moving),
		Moves:    append([]app.RebalanceMove{}, moves...),
	}
}

// Rebalance moves instances until cells and zones are balanced as if everything had been placed now. Each new instance
// starts before the old instance stops, and at most maxInFlight move at a time; 0 is app.DefaultRebalanceInFlight.
// Rebalancing runs in the background until it is done, StopRebalance is called, or the brain stops.
func (s *Scheduler) Rebalance(ctx context.Context, maxInFlight int) (app.RebalanceStatus, error) {
	if maxInFlight < 0 {
		return app.RebalanceStatus{}, app.Invalid("cannot move %d instances at a time: it must be at least 1", maxInFlight)
	}
	if maxInFlight == 0 {
		maxInFlight = app.DefaultRebalanceInFlight
	}

	b := s.RebalanceStatus()
	if len(b.Moves) == 0 {
		return b, nil
	}

	s.mu.Lock()
	s.rebalancing.maxInFlight = maxInFlight
	s.mu.Unlock()

	s.cfg.EmitEvent(app.Event{
		Kind:    app.EventRebalanceStarted,
		Index:   app.NoIndex,
		Actor:   app.ActorFromContext(ctx),
		Message: fmt.Sprintf("%d instances to move", len(b.Moves)),
	})
	s.planRequested.Notify()
	b.Running = true
	return b, nil
}

// StopRebalance starts no more moves. Moves in flight are completed.
func (s *Scheduler) StopRebalance(ctx context.Context) error {
	s.mu.Lock()
	was := s.rebalancing.maxInFlight
	s.rebalancing.maxInFlight = 0
	s.mu.Unlock()
	if was > 0 {
		s.cfg.EmitEvent(app.Event{Kind: app.EventRebalanceEnded, Index: app.NoIndex, Actor: app.ActorFromContext(ctx), Message: "it was stopped"})
	}
	return nil
}

// startMoves starts the next moves of a rebalance. The caller holds s.writeMu.
func (s *Scheduler) startMoves(cells []app.Cell) error {
	left := s.remainingMoves()
	if left <= 0 {
		return nil
	}

	moves := placement.PlanRebalance(s.planInput(cells, time.Now()), min(left, maxBatch))
	var c app.StoreChange
	s.mu.Lock()
	for _, m := range moves {
		old := s.placements.get(m.ID)
		old.Replace = true
		s.rebalancing.moving[m.ID] = true
		c.PutPlacements = append(c.PutPlacements, old,
			app.Placement{ID: app.NewGUID(), App: m.App, Index: m.Index, Cell: m.To, Revision: old.Revision, At: time.Now().UTC()})
	}

	done := len(moves) == 0 && len(s.rebalancing.moving) == 0
	if done {
		s.rebalancing.maxInFlight = 0
		s.changed.Notify()
	}
	s.mu.Unlock()

	if err := s.commit(c); err != nil {
		return err
	}

	for _, m := range moves {
		s.cfg.Log.Info("instance moves", "app", m.App, "instance", m.Index, "cell", m.To, "reason", m.Reason)
		s.cfg.EmitEvent(app.Event{
			Kind:     app.EventInstanceMoved,
			App:      m.App,
			Index:    m.Index,
			Cell:     m.To,
			Instance: m.ID,
			Message:  "from " + m.From + ": " + m.Reason,
		})
	}

	if done {
		s.cfg.EmitEvent(app.Event{Kind: app.EventRebalanceEnded, Index: app.NoIndex, Message: "nothing left to move"})
	}
	return nil
}

// remainingMoves returns how many more moves may start now.
func (s *Scheduler) remainingMoves() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.rebalancing.moving, func(id string, _ bool) bool { _, there := s.placements[id]; return !there })
	return s.rebalancing.maxInFlight - len(s.rebalancing.moving)
}

// rebalanceToNewCell starts a slow rebalance when a cell joins, if Config.RebalanceNewCells
// is set. It ignores the cells that join after a start of the brain. The caller holds s.mu.
func (s *Scheduler) rebalanceToNewCell(was, is app.Cell) {
	if s.cfg.RebalanceNewCells && is.State == app.CellAlive &&
		(was.State == "" || was.State == app.CellDead) && time.Since(s.started) > s.cfg.RestartGrace {
		s.rebalancing.maxInFlight = max(s.rebalancing.maxInFlight, 1)
	}
}

// planInput returns the whole input of a plan.
func (s *Scheduler) planInput(cells []app.Cell, now time.Time) placement.Input {
	s.mu.Lock()
	defer s.mu.Unlock()

	f := placement.Input{
		Apps:        slices.Collect(maps.Values(s.apps)),
		Revisions:   maps.Clone(s.specs),
		Drains:      maps.Clone(s.drains),
		Cells:       s.allCells(cells),
		Images:      map[string][]string{},
		VolumeCells: s.volumes.Locations(),
		Options:     s.cfg.Placement,
		HostPaths:   maps.Clone(s.hostPaths),
	}
	for name := range s.index.placementsByApp {
		placed, _ := s.observedInstances(name, now)
		f.Instances = append(f.Instances, placed...)
	}

	for cell, r := range s.reports {
		f.Images[cell] = r.Images
	}

	f.Tasks, _ = s.taskInput(now)
	return f
}
