package scheduler

import (
	"fmt"
	"reflect"
	"time"

	"lattice/app"
	"lattice/scheduler/cron"
)

// A job of a Compose file is an app without instances, whose origin says when it runs. Its schedules are stored together with the app, so
// they follow each deploy, rollback and removal. A fork has the app, but no schedules.

// checkJobs returns an error if an app of c has a schedule that can't be created.
func (s *Scheduler) checkJobs(c app.StoreChange) error {
	for i := range c.PutApps {
		for _, wanted := range c.PutApps[i].JobSchedules() {
			if _, err := cron.Parse(wanted.Cron, wanted.TimeZone); err != nil {
				return fmt.Errorf("the job %s: %w", wanted.Task.As, err)
			}
			if existing, err := s.Schedule(wanted.Name); err == nil && existing.Job != wanted.Job {
				return app.WithRemedies(app.Conflict("the job %s needs the name of the schedule %s", wanted.Job, wanted.Name),
					app.NewRemedy("makes way for it", "schedule", "remove", wanted.Name))
			}
		}
	}
	return nil
}

// withJobSchedules returns c with the resulting changes to the schedules of jobs. The caller holds s.mu.
func (s *Scheduler) withJobSchedules(c app.StoreChange) app.StoreChange {
	add := func(name string, wanted []app.Schedule) {
		before := s.apps[name]
		put, deleted := planJobSchedules(s.tasks.schedules, before.JobSchedules(), wanted, time.Now().UTC())
		c.PutSchedules = append(c.PutSchedules, put...)
		c.DeleteSchedules = append(c.DeleteSchedules, deleted...)
	}

	for _, name := range c.DeleteApps {
		add(name, nil)
	}
	for i := range c.PutApps {
		if a := &c.PutApps[i]; s.projects[app.ProjectOf(a.Name)].Fork == nil {
			add(a.Name, a.JobSchedules())
		}
	}
	return c
}

// planJobSchedules returns the changes to the stored schedules when a job's schedules change from before to wanted. A schedule keeps its
// history, and unless its times change, its next run.
func planJobSchedules(stored map[string]app.Schedule, before, wanted []app.Schedule, now time.Time) (put []app.Schedule, deleted []string) {
	for i, old := range before {
		if i >= len(wanted) && stored[old.Name].Job == old.Job {
			deleted = append(deleted, old.Name)
		}
	}

	for _, next := range wanted {
		old, exists := stored[next.Name]
		times, err := cron.Parse(next.Cron, next.TimeZone)
		if err != nil || (exists && old.Job != next.Job) { // checkJobs has refused these, except in a rollout that goes back
			continue
		}

		next.CreatedAt = now
		next.NextAt = times.Next(now)
		if exists {
			next.CreatedAt = old.CreatedAt
			next.LastAt = old.LastAt
			next.Runs = old.Runs
			next.History = old.History
		}
		if exists && old.Cron == next.Cron && old.TimeZone == next.TimeZone {
			next.NextAt = old.NextAt
		}
		if !reflect.DeepEqual(old, next) {
			put = append(put, next)
		}
	}
	return put, deleted
}
