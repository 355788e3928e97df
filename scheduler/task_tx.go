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

// A taskTx collects changes of tasks and schedules that are committed together. The methods read the state as it will
// be after the commit. All but commit must be called with s.mu held.
type taskTx struct {
	s          *Scheduler
	now        time.Time
	tasks      map[string]app.Task
	schedules  map[string]app.Schedule
	deleted    map[string]bool // tasks
	events     []app.Event
	nextExpiry time.Time // of the tasks that are left, if expired is set
	expired    bool
	limit      int // see isFull
}

func (s *Scheduler) newTaskTx(now time.Time) *taskTx {
	return &taskTx{
		s:          s,
		now:        now.UTC(),
		tasks:      map[string]app.Task{},
		schedules:  map[string]app.Schedule{},
		deleted:    map[string]bool{},
		nextExpiry: s.tasks.nextExpiry,
	}
}

// isFull reports whether applyReports, runDueSchedules and deleteExpired must leave the rest to the next commit.
func (tx *taskTx) isFull() bool { return len(tx.tasks)+len(tx.schedules)+len(tx.deleted) >= tx.limit }

// change returns the collected changes.
func (tx *taskTx) change() app.StoreChange {
	return app.StoreChange{
		PutTasks:     slices.Collect(maps.Values(tx.tasks)),
		DeleteTasks:  slices.Collect(maps.Keys(tx.deleted)),
		PutSchedules: slices.Collect(maps.Values(tx.schedules)),
	}
}

// commit writes the changes and then emits the events. The caller holds s.writeMu, but not
// s.mu.
func (tx *taskTx) commit() error {
	if err := tx.s.write(tx.change()); err != nil {
		return err
	}
	tx.s.emitTaskEvents(tx.events)
	if len(tx.deleted) > 0 {
		tx.s.cfg.TasksDeleted(slices.Collect(maps.Keys(tx.deleted))...)
	}
	return nil
}

// task returns a task as it will be after the commit.
func (tx *taskTx) task(name string) (app.Task, bool) {
	if t, ok := tx.tasks[name]; ok || tx.deleted[name] {
		return t, ok
	}
	t, ok := tx.s.tasks.byName[name]
	return t, ok
}

// schedule returns a schedule as it will be after the commit.
func (tx *taskTx) schedule(name string) (app.Schedule, bool) {
	if sch, ok := tx.schedules[name]; ok {
		return sch, ok
	}
	sch, ok := tx.s.tasks.schedules[name]
	return sch, ok
}

// putTask adds or replaces a task.
func (tx *taskTx) putTask(t app.Task) {
	tx.tasks[t.Name] = t
	if sch, ok := tx.schedule(t.Schedule); ok && t.State == app.Completed {
		tx.schedules[sch.Name] = recordTaskResult(sch, t)
		tx.deleteOldest(sch)
	}
}

// admit is Scheduler.admit for a new task, after the changes so far.
func (tx *taskTx) admit(t app.Task) error {
	c := app.StoreChange{PutTasks: []app.Task{t}}
	if err := tx.s.checkForks(c); err != nil {
		return err
	}
	if err := tx.s.records.check(c, tx.s.limitGroup); err != nil {
		return err
	}
	if !tx.s.projectOf(t.Name).HasQuota() && len(t.App.Volumes) == 0 {
		return nil
	}

	c.PutTasks = slices.AppendSeq(c.PutTasks, maps.Values(tx.tasks))
	return tx.s.checkQuotas(c)
}

// deleteTask deletes a task.
func (tx *taskTx) deleteTask(name string) {
	delete(tx.tasks, name)
	tx.deleted[name] = true
}

// recordTaskResult records the result of a task in the history of its schedule.
func recordTaskResult(sch app.Schedule, t app.Task) app.Schedule {
	sch.History = slices.Clone(sch.History)
	for i := range sch.History {
		if r := &sch.History[i]; r.Task == t.Name {
			r.State = t.State
			r.Failed = t.Failed
			r.Reason = t.Reason
		}
	}
	return sch
}

// deleteOldest deletes the oldest completed tasks of a schedule beyond Schedule.KeepTasks.
func (tx *taskTx) deleteOldest(sch app.Schedule) {
	var ended []app.Task
	for _, t := range tx.tasksOf(sch.Name) {
		if t.State == app.Completed && t.Callback.Finished() {
			ended = append(ended, t)
		}
	}
	for _, t := range ended[:max(0, len(ended)-sch.KeepTasks)] {
		tx.deleteTask(t.Name)
	}
}

// tasksOf returns the tasks that a schedule has created, oldest first.
func (tx *taskTx) tasksOf(schedule string) []app.Task {
	var all []app.Task
	for name, t := range tx.s.tasks.byName {
		if _, changed := tx.tasks[name]; t.Schedule == schedule && !changed && !tx.deleted[name] {
			all = append(all, t)
		}
	}

	for _, t := range tx.tasks {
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
func (tx *taskTx) applyReports(seen map[string]attemptReport) {
	for name := range tx.s.tasks.active {
		before := tx.s.tasks.byName[name]
		cur := before.CurrentAttempt()
		if cur == nil || tx.isFull() {
			continue
		}

		t, news := advanceTask(before, seen[cur.ID], tx.now)
		if !news {
			continue
		}

		tx.putTask(t)
		if cur.StartedAt.IsZero() && !t.LastAttempt().StartedAt.IsZero() {
			tx.events = append(tx.events, taskEvent(app.EventTaskStarted, t, "started on cell "+cur.Cell))
		}

		switch {
		case t.State == app.Completed && !t.Failed:
			tx.events = append(tx.events, taskEvent(app.EventTaskSucceeded, t, "ended with exit code 0"))
		case t.State == app.Completed:
			tx.events = append(tx.events, taskEvent(app.EventTaskFailed, t, t.Reason))
		case t.State == app.Pending:
			tx.events = append(tx.events,
				taskEvent(app.EventTaskFailed, t, fmt.Sprintf("%s; the next attempt is in %s", t.Reason, retryDelay(len(t.Attempts)))))
		}
	}
}

// deleteExpired deletes the tasks that have expired.
func (tx *taskTx) deleteExpired() {
	if tx.nextExpiry.IsZero() || tx.now.Before(tx.nextExpiry) {
		return
	}

	tx.expired = true
	tx.nextExpiry = time.Time{}
	for name, t := range tx.s.tasks.byName {
		if t.State != app.Completed || !t.Callback.Finished() || tx.deleted[name] {
			continue
		}
		if at := t.ExpiresAt(); !tx.now.Before(at) && !tx.isFull() {
			tx.deleteTask(name)
		} else if tx.nextExpiry.IsZero() || at.Before(tx.nextExpiry) {
			tx.nextExpiry = at
		}
	}
}
