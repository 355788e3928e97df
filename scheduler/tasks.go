package scheduler

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler/cellreport"
	"lattice/scheduler/placement"
	"lattice/scheduler/volumes"
)

// taskIndex is the state of tasks and schedules. It is guarded by Scheduler.mu.
type taskIndex struct {
	byName           map[string]app.Task
	active           map[string]bool      // tasks that have not ended
	pendingCallbacks map[string]bool      // completed tasks whose webhook is still to be called
	unplaceable      map[string]string    // the reason, by task
	deadSince        map[string]time.Time // dead cells that are in use
	nextExpiry       time.Time            // when the next completed task expires; zero: none
	schedules        map[string]app.Schedule
}

func newTaskIndex() taskIndex {
	return taskIndex{
		byName:           map[string]app.Task{},
		active:           map[string]bool{},
		unplaceable:      map[string]string{},
		deadSince:        map[string]time.Time{},
		pendingCallbacks: map[string]bool{},
		schedules:        map[string]app.Schedule{},
	}
}

// applyTasks applies the tasks and schedules of c to the state in memory. The caller holds
// s.mu.
func (s *Scheduler) applyTasks(c app.StoreChange) {
	b := &s.tasks
	for _, name := range c.DeleteTasks {
		s.notifyTaskCell(b.byName[name])
		s.changes.Publish(changes.Task, name)
		delete(b.byName, name)
		delete(b.active, name)
		delete(b.unplaceable, name)
		delete(b.pendingCallbacks, name)
	}

	for _, t := range c.PutTasks {
		s.notifyTaskCell(b.byName[t.Name])
		s.notifyTaskCell(t)
		s.changes.Publish(changes.Task, t.Name)
		s.changes.Publish(changes.Schedule, t.Schedule) // its history has the state of the task
		b.byName[t.Name] = t
		if t.State != app.Completed {
			b.active[t.Name] = true
			continue
		}

		delete(b.active, t.Name)
		delete(b.unplaceable, t.Name)
		b.pendingCallbacks[t.Name] = true
		if t.Callback.Finished() {
			delete(b.pendingCallbacks, t.Name)
		}
		if at := t.ExpiresAt(); t.Callback.Finished() && (b.nextExpiry.IsZero() || at.Before(b.nextExpiry)) {
			b.nextExpiry = at
		}
	}

	for _, name := range c.DeleteSchedules {
		delete(b.schedules, name)
		s.changes.Publish(changes.Schedule, name)
	}

	for _, sch := range c.PutSchedules {
		b.schedules[sch.Name] = sch
		s.changes.Publish(changes.Schedule, sch.Name)
	}
}

// notifyTaskCell wakes the cell of a task. The caller holds s.mu.
func (s *Scheduler) notifyTaskCell(t app.Task) {
	if cur := t.CurrentAttempt(); cur != nil {
		s.expectLateReport(cur.ID, cellreport.Instance{Cell: cur.Cell, App: t.Name, IsTask: true}) // the task may be deleted or replaced
		s.notifyCell(cur.Cell)
	}
}

// cellsInUse yields the cells that have placements, tasks or a part in volumes, some more than once.
// The caller holds s.mu.
func (s *Scheduler) cellsInUse() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, w := range s.writers {
			if !yield(w.Cell) {
				return
			}
		}

		for cell := range s.index.placementsByCell {
			if !yield(cell) {
				return
			}
		}

		for name := range s.tasks.active {
			t := s.tasks.byName[name]
			if cur := t.CurrentAttempt(); cur != nil && !yield(cur.Cell) {
				return
			}
		}

		for _, v := range s.volumes.All() {
			if v.Removing || v.Deleted != nil {
				continue
			}
			for _, cell := range slices.Concat([]string{v.Cell}, v.Copies, v.Witnesses) {
				if !yield(cell) {
					return
				}
			}
		}
	}
}

// taskInput returns the tasks that have a cell or need one now, and the IDs of their current
// attempts. The caller holds s.mu.
func (s *Scheduler) taskInput(now time.Time) (tasks []placement.Task, current map[string]bool) {
	current = map[string]bool{}
	for name := range s.tasks.active {
		t := s.tasks.byName[name]
		task := placement.Task{Name: name, App: &t.App, LimitedBuild: t.Build != nil && t.Restricted}
		if cur := t.CurrentAttempt(); cur != nil {
			current[cur.ID] = true
			task.UsedMB = s.attemptMemoryMB(name, cur)
			task.Cell = cur.Cell
			task.Starting = cur.StartedAt.IsZero() && now.Sub(cur.At) < startingTimeout
		} else if t.RetryAt.After(now) {
			continue
		}
		tasks = append(tasks, task)
	}

	return tasks, current
}

// updateTasks advances tasks according to the reports, creates the tasks of schedules that
// are due, and deletes expired tasks. The caller holds s.writeMu.
func (s *Scheduler) updateTasks(cells []app.Cell, now time.Time) error {
	return inBatches(func(limit int) (bool, error) {
		s.mu.Lock()
		w := s.newTaskTx(now)
		w.limit = limit
		w.applyReports(s.attemptReports(cells, now))
		w.runDueSchedules()
		w.deleteExpired()
		s.mu.Unlock()

		if err := w.commit(); err != nil {
			return false, err
		}

		s.mu.Lock()
		defer s.mu.Unlock()

		if w.expired {
			s.tasks.nextExpiry = w.nextExpiry
		}
		return w.isFull(), nil
	})
}

// emitTaskEvents logs and emits events about tasks.
func (s *Scheduler) emitTaskEvents(es []app.Event) {
	for _, e := range es {
		s.cfg.Log.Info(e.Kind, "task", e.Task, "cell", e.Cell, "reason", e.Message)
		s.cfg.EmitEvent(e)
	}
}

// emitTaskUnplaceable emits an event when a task becomes unplaceable. The caller holds s.mu.
func (s *Scheduler) emitTaskUnplaceable(r app.Unplaceable) {
	if _, told := s.tasks.unplaceable[r.Task]; !told {
		s.emitTaskEvents([]app.Event{{Kind: app.EventTaskRefused, Task: r.Task, Index: app.NoIndex, Message: r.Reason}})
	}
}

// attemptReports returns the observed state of all current attempts, by ID. The caller holds
// s.mu.
func (s *Scheduler) attemptReports(cells []app.Cell, now time.Time) map[string]attemptReport {
	if len(s.tasks.active) == 0 {
		return nil
	}

	s.trackDeadCells(cells, now)
	seen := map[string]attemptReport{}
	for name := range s.tasks.active {
		t := s.tasks.byName[name]
		if cur := t.CurrentAttempt(); cur != nil {
			since, away := s.tasks.deadSince[cur.Cell]
			seen[cur.ID] = attemptReport{instance: s.reportedAttempt(*cur), cellLost: away && now.Sub(since) >= s.cfg.RestartGrace}
		}
	}
	return seen
}

// trackDeadCells records which cells are dead, and since when. A dead cell may return with
// its tasks still running, if only the process of the cell had died. The caller holds s.mu.
func (s *Scheduler) trackDeadCells(cells []app.Cell, now time.Time) {
	before := s.tasks.deadSince
	s.tasks.deadSince = map[string]time.Time{}
	for _, c := range s.allCells(cells) {
		if c.State != app.CellDead {
			continue
		}

		since, known := before[c.ID]
		switch _, met := s.knownCells[c.ID]; {
		case known:
			s.tasks.deadSince[c.ID] = since
		case met:
			s.tasks.deadSince[c.ID] = now
		default:
			s.tasks.deadSince[c.ID] = s.started
		}
	}

	if !maps.Equal(before, s.tasks.deadSince) {
		for name := range s.tasks.active {
			s.changes.Publish(changes.Task, name) // its Reason may have changed
		}
		s.changed.Notify()
	}
}

// reportedAttempt returns an attempt as reported by the cell. State is empty if the attempt isn't in the report. The
// caller holds s.mu.
func (s *Scheduler) reportedAttempt(a app.Attempt) app.Instance {
	for _, in := range s.reports[a.Cell].Instances {
		if in.ID == a.ID && in.Task != nil && !in.Stray {
			return in
		}
	}
	return app.Instance{}
}

// attemptMemoryMB returns app.Instance.CountedMemoryMB of an attempt of a task. The caller holds s.mu.
func (s *Scheduler) attemptMemoryMB(task string, a *app.Attempt) int {
	if in := s.index.reportedByApp[task][reportKey{a.Cell, a.ID}]; in != nil {
		return in.CountedMemoryMB()
	}
	return 0
}

// assignTasks adds the placed tasks of a plan to c, and returns their events.
func (s *Scheduler) assignTasks(c *app.StoreChange, placed []placement.Task, now time.Time) (events []app.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()

	at := s.volumes.Locations()
	for _, p := range placed {
		t := assignTask(s.tasks.byName[p.Name], p.Cell, now.UTC())
		c.PutTasks = append(c.PutTasks, t)
		events = append(events, volumes.Create(c, at, &t.App, 0, p.Cell)...)
		events = append(events,
			taskEvent(app.EventTaskPlaced, t, fmt.Sprintf("attempt %d of %d goes to cell %s", len(t.Attempts), t.Retries+1, p.Cell)))
	}
	return events
}

func taskEvent(kind string, t app.Task, message string) app.Event {
	e := app.Event{Kind: kind, Task: t.Name, Index: app.NoIndex, Message: message}
	if last := t.LastAttempt(); last != nil {
		e.Cell = last.Cell
		e.Instance = last.ID
		e.GUID = last.GUID
	}
	return e
}

// taskAssignments returns the attempts that a cell should run, ordered by task. The caller
// holds s.mu.
func (s *Scheduler) taskAssignments(cell string) []wire.Assignment {
	var names []string
	for name := range s.tasks.active {
		t := s.tasks.byName[name]
		if cur := t.CurrentAttempt(); cur != nil && cur.Cell == cell {
			names = append(names, name)
		}
	}
	slices.Sort(names) // assignments are so large that sorting them would grow the stack of every cell's stream

	var all []wire.Assignment
	for _, name := range names {
		t := s.tasks.byName[name]
		cur := t.CurrentAttempt()
		all = append(all, wire.Assignment{
			ID:      cur.ID,
			App:     t.App,
			Volumes: s.volumes.Assigned(&t.App, 0),
			Task:    &app.TaskAssignment{TaskOptions: t.TaskOptions, AlreadyStarted: !cur.StartedAt.IsZero()},
		})
	}
	return all
}

// taskStatus returns a task with its observed state. The caller holds s.mu.
func (s *Scheduler) taskStatus(t app.Task) app.Task {
	if last := t.LastAttempt(); last != nil {
		if in := s.reportedAttempt(*last); in.State != "" && in.State != app.Completed {
			in.Stopping = in.Stopping || t.State == app.Completed
			run := *in.Task
			in.Task = &run
			t.Instance = &in
		}
	}

	cur := t.CurrentAttempt()
	switch {
	case t.State == app.Pending && t.Reason == "":
		t.Reason = s.tasks.unplaceable[t.Name]
	case cur != nil && !s.tasks.deadSince[cur.Cell].IsZero():
		t.Reason = fmt.Sprintf("cell %s does not answer: unless it is back by %s, the task is considered lost",
			cur.Cell, s.tasks.deadSince[cur.Cell].Add(s.cfg.RestartGrace).UTC().Format(time.TimeOnly+" MST"))
	}
	return t
}

// nextTaskDeadline returns when the next task or schedule is due without a report; zero if
// none is. The caller holds s.mu.
func (s *Scheduler) nextTaskDeadline(now time.Time) time.Time {
	next := s.tasks.nextExpiry
	sooner := func(at time.Time) {
		if !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}

	for name := range s.tasks.active {
		t := s.tasks.byName[name]
		if t.RetryAt.After(now) {
			sooner(t.RetryAt)
		}
		if cur := t.CurrentAttempt(); cur != nil && !s.tasks.deadSince[cur.Cell].IsZero() {
			sooner(s.tasks.deadSince[cur.Cell].Add(s.cfg.RestartGrace))
		}
	}

	for _, sch := range s.tasks.schedules {
		sooner(sch.NextAt)
	}
	return next
}
