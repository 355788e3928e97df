package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// CreateTask adds a task and returns the stored version. The error is app.ErrExists if an app or task has the same
// name, unless that task has failed or t.Replace allows a replacement. t must be valid.
func (s *Scheduler) CreateTask(ctx context.Context, t app.Task) (app.Task, error) {
	if err := s.checkTaskNames(ctx, t.Name, t.App); err != nil {
		return app.Task{}, err
	}

	t, err := s.resolveTask(t)
	if err != nil {
		return app.Task{}, err
	}

	t.App.MemoryMB = s.memoryLimit(&t.App)
	if old, err := s.Task(t.Name); err == nil && old.State == app.Completed && (old.Failed || t.Replace != app.ReplaceNever) {
		t.App.SecretVersions = s.currentTaskSecrets(t)
		if t.Replace == app.ReplaceChanged && !old.Failed && old.App.Spec.Equal(t.App.Spec) {
			return old, nil
		}
		if err := s.admit(app.StoreChange{PutTasks: []app.Task{t}}); err != nil { // before the old task is lost
			return app.Task{}, err
		}
		if err := s.DeleteTask(ctx, t.Name); err != nil && !errors.Is(err, app.ErrNotFound) {
			return app.Task{}, err
		}
	}

	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	if err := s.checkNameFree(t.Name); err != nil {
		return app.Task{}, err
	}

	t.App.SecretVersions = s.currentTaskSecrets(t)
	if err := s.checkSecrets(&t.App); err != nil {
		return app.Task{}, err
	}

	t.State = app.Pending
	t.CreatedAt = time.Now().UTC()
	if err := s.commit(app.StoreChange{PutTasks: []app.Task{t}}); err != nil {
		return app.Task{}, err
	}

	s.emitTaskEvents([]app.Event{withActor(ctx, taskEvent(app.EventTaskSubmitted, t, "runs "+t.App.Image))})
	s.planRequested.Notify()
	return t, nil
}

// checkNameFree returns app.ErrExists if an app or task has the name.
func (s *Scheduler) checkNameFree(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, taken := s.apps[name]; taken {
		return fmt.Errorf("app %q %w", name, app.ErrExists)
	}
	if _, taken := s.tasks.byName[name]; taken {
		return fmt.Errorf("task %q %w", name, app.ErrExists)
	}
	return nil
}

// Task returns a task with its observed state. The error is app.ErrNotFound if there is no
// such task.
func (s *Scheduler) Task(name string) (app.Task, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, ok := s.tasks.byName[name]
	if !ok {
		return app.Task{}, fmt.Errorf("task %q %w", name, app.ErrNotFound)
	}
	return s.taskStatus(t), nil
}

// Tasks returns all tasks, the newest first, without their results.
func (s *Scheduler) Tasks() []app.Task {
	s.mu.Lock()
	defer s.mu.Unlock()

	all := make([]app.Task, 0, len(s.tasks.byName))
	for _, t := range s.tasks.byName {
		t = s.taskStatus(t)
		t.Result = ""
		all = append(all, t)
	}

	slices.SortFunc(all, func(a, b app.Task) int {
		return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), strings.Compare(a.Name, b.Name))
	})
	return all
}

// CancelTask cancels a task. A running task stops after CancelTask has returned. The error is app.ErrConflict if the
// task has already ended.
func (s *Scheduler) CancelTask(ctx context.Context, name string) (app.Task, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	t, err := s.Task(name)
	if err != nil {
		return app.Task{}, err
	}
	if t.State == app.Completed {
		return app.Task{}, app.Conflict("task %q has already ended", name)
	}

	t.Instance = nil
	s.mu.Lock()
	w := s.newTaskTx(time.Now())
	t = cancelTask(t, "cancelled", w.now)
	w.putTask(t)
	w.events = append(w.events, withActor(ctx, taskEvent(app.EventTaskCancelled, t, "cancelled by a user")))
	s.mu.Unlock()

	if err := w.commit(); err != nil {
		return app.Task{}, err
	}

	s.planRequested.Notify()
	return t, nil
}

// DeleteTask deletes a task. A running task stops after DeleteTask has returned.
func (s *Scheduler) DeleteTask(ctx context.Context, name string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	t, err := s.Task(name)
	if err != nil {
		return err
	}

	s.mu.Lock()
	w := s.newTaskTx(time.Now())
	w.deleteTask(name)
	w.events = append(w.events, withActor(ctx, taskEvent(app.EventTaskDeleted, t, "deleted by a user")))
	s.mu.Unlock()

	if err := w.commit(); err != nil {
		return err
	}

	s.planRequested.Notify()
	return nil
}

// DueCallbacks returns the completed tasks whose webhook is to be called now, and when the next webhook is due, or the
// zero time if no other is pending.
func (s *Scheduler) DueCallbacks(now time.Time) (due []app.Task, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for name := range s.tasks.pendingCallbacks {
		t := s.tasks.byName[name]
		switch c := t.Callback; {
		case !c.NextAt.After(now):
			due = append(due, t)
		case next.IsZero() || c.NextAt.Before(next):
			next = c.NextAt
		}
	}
	return due, next
}

// RecordCallback records the result of calling a task's webhook. Nothing happens if the task was deleted in the
// meantime, even if there is a new task of the same name.
func (s *Scheduler) RecordCallback(t app.Task, c app.CallbackStatus) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	now, ok := s.tasks.byName[t.Name]
	s.mu.Unlock()
	if !ok || !now.CreatedAt.Equal(t.CreatedAt) || now.CallbackURL == "" {
		return nil
	}

	now.Callback = &c
	return s.write(app.StoreChange{PutTasks: []app.Task{now}})
}

// withActor returns e with the user of ctx as its actor.
func withActor(ctx context.Context, e app.Event) app.Event {
	e.Actor = app.ActorFromContext(ctx)
	return e
}
