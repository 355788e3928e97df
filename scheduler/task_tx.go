package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A taskTx collects changes of tasks and schedules that are committed together. Its methods
// read the state as it will be after the commit. All but commit must be called with s.mu
// held.
type taskTx struct {
	s          *Scheduler
	now        time.Time
	tasks      map[string]app.Task
	schedules  map[string]app.Schedule
	deleted    map[string]bool // tasks
	events     []app.Event
	nextExpiry time.Time // of the tasks that are left, if expired is set
	expired    bool
}

func (s *Scheduler) newTaskTx(now time.Time) *taskTx {
	return &taskTx{s: s, now: now.UTC(), tasks: map[string]app.Task{},
		schedules: map[string]app.Schedule{}, deleted: map[string]bool{}, nextExpiry: s.tasks.nextExpiry}
}

// change returns the collected changes.
func (w *taskTx) change() app.StoreChange {
	return app.StoreChange{PutTasks: slices.Collect(maps.Values(w.tasks)), DeleteTasks: slices.Collect(maps.Keys(w.deleted)),
		PutSchedules: slices.Collect(maps.Values(w.schedules))}
}

// commit writes the changes and then emits the events. The caller holds s.writeMu, but not
// s.mu.
func (w *taskTx) commit() error {
	if err := w.s.write(w.change()); err != nil {
		return err
	}
	w.s.emitTaskEvents(w.events)
	for name := range w.deleted {
		w.s.cfg.TaskDeleted(name)
	}
	return nil
}

// task returns a task as it will be after the commit.
func (w *taskTx) task(name string) (app.Task, bool) {
	if t, ok := w.tasks[name]; ok || w.deleted[name] {
		return t, ok
	}
	t, ok := w.s.tasks.byName[name]
	return t, ok
}

// schedule returns a schedule as it will be after the commit.
func (w *taskTx) schedule(name string) (app.Schedule, bool) {
	if sch, ok := w.schedules[name]; ok {
		return sch, ok
	}
	sch, ok := w.s.tasks.schedules[name]
	return sch, ok
}

// putTask adds or replaces a task.
func (w *taskTx) putTask(t app.Task) {
	w.tasks[t.Name] = t
	if sch, ok := w.schedule(t.Schedule); ok && t.State == app.Completed {
		w.schedules[sch.Name] = recordTaskResult(sch, t)
		w.deleteOldest(sch)
	}
}

// admit is Scheduler.admit for a new task, after the changes so far.
func (w *taskTx) admit(t app.Task) error {
	c := app.StoreChange{PutTasks: []app.Task{t}}
	if err := w.s.records.check(c); err != nil || !w.s.projectOf(t.Name).HasQuota() && len(t.App.Volumes) == 0 {
		return err
	}
	c.PutTasks = slices.AppendSeq(c.PutTasks, maps.Values(w.tasks))
	return w.s.checkQuotas(c)
}

// deleteTask deletes a task.
func (w *taskTx) deleteTask(name string) {
	delete(w.tasks, name)
	w.deleted[name] = true
}

// recordTaskResult records the result of a task in the history of its schedule.
func recordTaskResult(sch app.Schedule, t app.Task) app.Schedule {
	sch.History = slices.Clone(sch.History)
	for i := range sch.History {
		if r := &sch.History[i]; r.Task == t.Name {
			r.State, r.Failed, r.Reason = t.State, t.Failed, t.Reason
		}
	}
	return sch
}

// deleteOldest deletes the oldest completed tasks of a schedule beyond Schedule.KeepTasks.
func (w *taskTx) deleteOldest(sch app.Schedule) {
	var ended []app.Task
	for _, t := range w.tasksOf(sch.Name) {
		if t.State == app.Completed && t.Callback.Finished() {
			ended = append(ended, t)
		}
	}
	for _, t := range ended[:max(0, len(ended)-sch.KeepTasks)] {
		w.deleteTask(t.Name)
	}
}

// tasksOf returns the tasks that a schedule has created, oldest first.
func (w *taskTx) tasksOf(schedule string) []app.Task {
	var all []app.Task
	for name, t := range w.s.tasks.byName {
		if _, changed := w.tasks[name]; t.Schedule == schedule && !changed && !w.deleted[name] {
			all = append(all, t)
		}
	}
	for _, t := range w.tasks {
		if t.Schedule == schedule {
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b app.Task) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), strings.Compare(a.Name, b.Name))
	})
	return all
}

// applyReports advances all tasks with a current attempt.
func (w *taskTx) applyReports(seen map[string]attemptReport) {
	for name := range w.s.tasks.active {
		before := w.s.tasks.byName[name]
		cur := before.CurrentAttempt()
		if cur == nil {
			continue
		}
		t, news := advanceTask(before, seen[cur.ID], w.now)
		if !news {
			continue
		}
		w.putTask(t)
		if cur.StartedAt.IsZero() && !t.LastAttempt().StartedAt.IsZero() {
			w.events = append(w.events, taskEvent(app.EventTaskStarted, t, "started on cell "+cur.Cell))
		}
		switch {
		case t.State == app.Completed && !t.Failed:
			w.events = append(w.events, taskEvent(app.EventTaskSucceeded, t, "ended with exit code 0"))
		case t.State == app.Completed:
			w.events = append(w.events, taskEvent(app.EventTaskFailed, t, t.Reason))
		case t.State == app.Pending:
			w.events = append(w.events,
				taskEvent(app.EventTaskFailed, t, fmt.Sprintf("%s; the next attempt is in %s", t.Reason, retryDelay(len(t.Attempts)))))
		}
	}
}

// deleteExpired deletes the tasks that have expired.
func (w *taskTx) deleteExpired() {
	if w.nextExpiry.IsZero() || w.now.Before(w.nextExpiry) {
		return
	}
	w.expired, w.nextExpiry = true, time.Time{}
	for name, t := range w.s.tasks.byName {
		if t.State != app.Completed || !t.Callback.Finished() || w.deleted[name] {
			continue
		}
		if at := t.ExpiresAt(); !w.now.Before(at) {
			w.deleteTask(name)
		} else if w.nextExpiry.IsZero() || at.Before(w.nextExpiry) {
			w.nextExpiry = at
		}
	}
}
