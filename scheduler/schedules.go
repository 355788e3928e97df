package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/scheduler/cron"
)

const (
	maxActiveTasks = 50          // tasks of one schedule that have not ended
	lateThreshold  = time.Minute // a run that is later than this gets a note
)

// CreateSchedule adds a schedule and returns the stored version. The error is app.ErrExists if the name is taken. sch
// must be valid, except for Cron and TimeZone, which are checked here.
func (s *Scheduler) CreateSchedule(ctx context.Context, sch app.Schedule) (app.Schedule, error) {
	c, err := cron.Parse(sch.Cron, sch.TimeZone)
	if err != nil {
		return app.Schedule{}, err
	}
	if err := s.checkTaskNames(ctx, sch.Name, sch.Task.App); err != nil {
		return app.Schedule{}, err
	}
	if _, err := s.resolveTask(sch.Task); err != nil { // only to report mistakes now
		return app.Schedule{}, err
	}

	sch.CreatedAt = time.Now().UTC()
	sch.NextAt = c.Next(sch.CreatedAt)
	if sch.NextAt.IsZero() {
		return app.Schedule{}, app.Invalid("schedule %q never runs: there is no such day", sch.Cron)
	}

	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	sch.Task.App.SecretVersions = s.currentSecrets(&sch.Task.App) // its tasks get the versions of their time
	if err := s.checkSecrets(&sch.Task.App); err != nil {
		return app.Schedule{}, err
	}

	s.mu.Lock()
	_, taken := s.tasks.schedules[sch.Name]
	s.mu.Unlock()
	if taken {
		return app.Schedule{}, fmt.Errorf("schedule %q %w", sch.Name, app.ErrExists)
	}
	if err := s.commit(app.StoreChange{PutSchedules: []app.Schedule{sch}}); err != nil {
		return app.Schedule{}, err
	}

	s.planRequested.Notify() // so that the loop waits for it
	return sch, nil
}

// RemoveSchedule deletes a schedule. Tasks that were already created stay.
func (s *Scheduler) RemoveSchedule(_ context.Context, name string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if _, err := s.Schedule(name); err != nil {
		return err
	}
	return s.commit(app.StoreChange{DeleteSchedules: []string{name}})
}

// RunSchedule starts a task of a schedule now, and returns it. The task is like those that the schedule starts by itself: it has the
// rights of the schedule's owner, and follows its concurrency policy. The time of the next run stays. The error is app.ErrNotFound if
// there is no such schedule, and app.ErrConflict if the policy forbids another task. After an error, nothing has changed.
func (s *Scheduler) RunSchedule(ctx context.Context, name string) (app.Task, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if _, err := s.Schedule(name); err != nil {
		return app.Task{}, err
	}

	actor := app.ActorFromContext(ctx)
	s.mu.Lock()
	tx := s.newTaskTx(time.Now())
	sch := s.tasks.schedules[name]
	t, err := tx.startRun(&sch, app.ScheduleRun{At: tx.now, Note: "started by " + cmp.Or(actor, "hand")}, actor)
	s.mu.Unlock()

	if overlap, ok := errors.AsType[overlapError](err); ok {
		return app.Task{}, app.WithRemedies(app.Conflict("%v, and the schedule runs one task at a time", overlap),
			app.NewRemedy("cancels it", "task", "cancel", overlap.task))
	}
	if err != nil {
		return app.Task{}, err
	}
	if err := tx.commit(); err != nil {
		return app.Task{}, err
	}

	s.planRequested.Notify()
	return t, nil
}

// Schedule returns a schedule. The error is app.ErrNotFound if there is no such schedule.
func (s *Scheduler) Schedule(name string) (app.Schedule, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sch, ok := s.tasks.schedules[name]
	if !ok {
		return app.Schedule{}, fmt.Errorf("schedule %q %w", name, app.ErrNotFound)
	}
	return s.scheduleStatus(sch), nil
}

// Schedules returns all schedules by name.
func (s *Scheduler) Schedules() []app.Schedule {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]app.Schedule, 0, len(s.tasks.schedules))
	for _, name := range slices.Sorted(maps.Keys(s.tasks.schedules)) {
		all = append(all, s.scheduleStatus(s.tasks.schedules[name]))
	}
	return all
}

// scheduleStatus returns a schedule with the current state of its tasks in the history. The
// caller holds s.mu.
func (s *Scheduler) scheduleStatus(sch app.Schedule) app.Schedule {
	sch.History = slices.Clone(sch.History)
	for i := range sch.History {
		if t, ok := s.tasks.byName[sch.History[i].Task]; ok && s.tasks.active[t.Name] {
			sch.History[i].State = t.State
			sch.History[i].Reason = t.Reason
		}
	}
	return sch
}

// runDueSchedules creates the tasks of all schedules that are due.
func (tx *taskTx) runDueSchedules() {
	for _, name := range slices.Sorted(maps.Keys(tx.s.tasks.schedules)) {
		if sch, _ := tx.schedule(name); cron.IsDue(sch.NextAt, tx.now) && !tx.isFull() {
			tx.runSchedule(sch)
		}
	}
}

// runSchedule runs a schedule that is due by creating a task. The run is skipped if the schedule's concurrency policy
// or a limit forbids another task. Missed runs are caught up with a single task.
func (tx *taskTx) runSchedule(sch app.Schedule) {
	c, err := cron.Parse(sch.Cron, sch.TimeZone)
	if err != nil { // valid when it was created, but not for this version of Lattice
		sch.NextAt = time.Time{}
		tx.skipRun(sch, app.ScheduleRun{At: tx.now}, err.Error())
		return
	}

	var r app.ScheduleRun
	r.At, r.Missed, sch.NextAt = c.CatchUp(sch.NextAt, tx.now)
	sch.LastAt = r.At
	if late := tx.now.Sub(r.At); late > lateThreshold {
		r.Note = fmt.Sprintf("%s late, because the brain was down", late.Round(time.Second))
	}

	if _, err := tx.startRun(&sch, r, ""); err != nil {
		tx.skipRun(sch, r, err.Error())
	}
}

// startRun creates the next task of a schedule, and records it as r. actor is empty unless a user has asked for the run. The error says
// why the schedule's concurrency policy, the task's app or a limit forbids the task; tx may have cancelled earlier tasks by then.
func (tx *taskTx) startRun(sch *app.Schedule, r app.ScheduleRun, actor string) (app.Task, error) {
	running := slices.DeleteFunc(tx.tasksOf(sch.Name), func(t app.Task) bool { return t.State == app.Completed })
	task := sch.Task
	task.Schedule = sch.Name
	task, err := tx.s.runAsApp(task)
	off := disabledFeature(tx.s.features, sch.Task.App)
	switch {
	case err != nil:
		return app.Task{}, err
	case off != "":
		return app.Task{}, app.Conflict("the feature %s is disabled", off)
	case sch.Concurrency == app.ForbidConcurrent && len(running) > 0:
		return app.Task{}, overlapError{running[0].Name}
	case sch.Concurrency == app.ReplaceConcurrent:
		for _, t := range running {
			t = cancelTask(t, "replaced by the next task of schedule "+sch.Name, tx.now)
			tx.putTask(t)
			tx.events = append(tx.events, taskEvent(app.EventTaskCancelled, t, t.Reason))
		}
		sch.History = tx.history(*sch)
	case len(running) >= maxActiveTasks:
		return app.Task{}, app.Conflict("%d of its tasks have not ended", len(running))
	}

	runs := sch.Runs
	t := tx.newScheduledTask(sch, task)
	if err := tx.admit(t); err != nil {
		sch.Runs = runs
		return app.Task{}, err
	}

	r.Task = t.Name
	tx.recordRun(*sch, r)
	tx.putTask(t)
	fired := taskEvent(app.EventScheduleFired, t, "created by schedule "+sch.Name+missedText(r.Missed))
	fired.Actor = actor
	tx.events = append(tx.events, fired)
	return t, nil
}

// An overlapError means that a schedule forbids concurrent tasks, and has one already.
type overlapError struct{ task string }

func (e overlapError) Error() string { return e.task + " has not ended" }

// history returns the history of a schedule as it will be after the commit.
func (tx *taskTx) history(sch app.Schedule) []app.ScheduleRun {
	now, _ := tx.schedule(sch.Name)
	return now.History
}

func missedText(missed int) string {
	if missed == 0 {
		return ""
	}
	return fmt.Sprintf("; %d earlier runs were missed", missed)
}

// newScheduledTask returns t as the next task of a schedule. Its name ends in the first free
// number.
func (tx *taskTx) newScheduledTask(sch *app.Schedule, t app.Task) app.Task {
	name, project := app.SplitName(sch.Name)
	for {
		sch.Runs++
		t.Name = app.JoinName(fmt.Sprintf("%s-%d", name, sch.Runs), project)
		_, isApp := tx.s.apps[t.Name]
		if _, isTask := tx.task(t.Name); !isApp && !isTask {
			break
		}
	}

	t.App.SecretVersions = tx.s.taskSecrets(t)
	t.App.MemoryMB = cmp.Or(t.App.MemoryMB, tx.s.project(project).DefaultLimitMB())
	t.App.Name = t.Name
	t.State = app.Pending
	t.CreatedAt = tx.now
	return t
}

func (tx *taskTx) skipRun(sch app.Schedule, r app.ScheduleRun, why string) {
	r.Note = strings.TrimPrefix(r.Note+"; "+why, "; ")
	tx.recordRun(sch, r)
	tx.events = append(tx.events, app.Event{
		Kind:    app.EventScheduleSkipped,
		Task:    sch.Name,
		Index:   app.NoIndex,
		Message: "schedule " + sch.Name + " skipped a run: " + why,
	})
}

// recordRun adds r to the history of a schedule.
func (tx *taskTx) recordRun(sch app.Schedule, r app.ScheduleRun) {
	sch.History = append(slices.Clone(sch.History), r)
	sch.History = sch.History[max(0, len(sch.History)-app.MaxScheduleHistory):]
	tx.schedules[sch.Name] = sch
}
