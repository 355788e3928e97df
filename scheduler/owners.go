package scheduler

import (
	"cmp"
	"context"
	"slices"

	"lattice/app"
)

// TaskWork returns the schedules, and the callbacks that have yet to be sent, sorted by name.
func (s *Scheduler) TaskWork() []app.Work {
	s.mu.Lock()
	defer s.mu.Unlock()

	var all []app.Work
	add := func(kind app.WorkKind, name string, t app.TaskOptions) {
		all = append(all, app.Work{Kind: kind, Name: name, Project: app.ProjectOf(name), Owner: t.Owner, NeedsAdmin: !t.Restricted})
	}
	for name, sch := range s.tasks.schedules {
		add(app.WorkSchedule, name, sch.Task.TaskOptions)
		if sch.Task.CallbackURL != "" {
			add(app.WorkScheduleCallback, name, sch.Task.TaskOptions)
		}
	}

	for _, names := range []map[string]bool{s.tasks.active, s.tasks.pendingCallbacks} {
		for name := range names {
			if t := s.tasks.byName[name]; t.CallbackURL != "" {
				add(app.WorkCallback, name, t.TaskOptions)
			}
		}
	}
	return sortWork(all)
}

// ReleaseTaskWork passes the task or schedule of w, which is from TaskWork, to the project, without the callback.
// Nothing happens if the owner has changed meanwhile.
func (s *Scheduler) ReleaseTaskWork(_ context.Context, w app.Work) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	t := s.tasks.byName[w.Name]
	sch := s.tasks.schedules[w.Name]
	s.mu.Unlock()

	switch {
	case w.Kind == app.WorkCallback && t.Owner == w.Owner:
		return s.write(app.StoreChange{PutTasks: []app.Task{passedToProject(t, w.Project)}})
	case w.Kind != app.WorkCallback && sch.Task.Owner == w.Owner:
		sch.Task = passedToProject(sch.Task, w.Project)
		return s.write(app.StoreChange{PutSchedules: []app.Schedule{sch}})
	}
	return nil
}

func passedToProject(t app.Task, project string) app.Task {
	t.Owner = app.Owner{Project: project}
	t.Restricted = true
	t.CallbackURL = ""
	t.Callback = nil
	return t
}

// FollowWork returns the automatic updates of apps and projects, sorted by name.
func (s *Scheduler) FollowWork() []app.Work {
	s.mu.Lock()
	defer s.mu.Unlock()

	var all []app.Work
	add := func(kind app.WorkKind, name, project string, f app.Follow) {
		if f.IsOn() {
			all = append(all, app.Work{Kind: kind, Name: name, Project: project, Owner: f.Owner, Since: f.Since})
		}
	}
	for name := range s.apps {
		add(app.WorkAppUpdates, name, app.ProjectOf(name), s.apps[name].Follow)
	}
	for name := range s.projects {
		add(app.WorkProjectUpdates, name, name, s.projects[name].Follow)
	}
	return sortWork(all)
}

func sortWork(all []app.Work) []app.Work {
	slices.SortFunc(all, func(a, b app.Work) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind)) })
	return all
}
