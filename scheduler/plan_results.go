package scheduler

import (
	"maps"
	"time"

	"lattice/app"
	"lattice/internal/changes"
	"lattice/scheduler/placement"
)

// An unplacedInstance is an instance that has been unplaceable for the same cause since some time.
type unplacedInstance struct {
	app.Unplaceable
	since time.Time
}

// recordPlan keeps the results of a plan that are not written to the store: which
// instances and tasks are unplaceable, and which instances are draining.
func (s *Scheduler) recordPlan(unplaceable []app.Unplaceable, draining []app.Placement) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.emitUnplaceable(unplaceable, time.Now())
	instances := make(map[instanceKey]unplacedInstance, len(unplaceable))
	tasks := map[string]string{}
	for _, r := range unplaceable {
		if r.Task != "" {
			tasks[r.Task] = r.Reason
			s.emitTaskUnplaceable(r)
			continue
		}

		key := instanceKey{r.App, r.Index}
		since := time.Now().UTC()
		switch was, ok := s.unplaceable[key]; {
		case !ok:
			s.changes.Publish(changes.Routes, r.App) // requests stop waiting for it
		case was.Cause == r.Cause:
			since = was.since
		}
		instances[key] = unplacedInstance{r, since}
	}

	still := make(map[string]drainingInstance, len(draining))
	for _, p := range draining {
		d, ok := s.draining[p.ID]
		if !ok {
			d.since = time.Now()
		}
		still[p.ID] = d
	}

	s.markDraining(still)
	if !maps.Equal(instances, s.unplaceable) || !maps.Equal(still, s.draining) || !maps.Equal(tasks, s.tasks.unplaceable) {
		publishDifferences(s, changes.App, s.unplaceable, instances, func(k instanceKey) string { return k.app })
		publishDifferences(s, changes.Task, s.tasks.unplaceable, tasks, func(name string) string { return name })
		s.unplaceable = instances
		s.draining = still
		s.tasks.unplaceable = tasks
		s.changed.Notify()
	}
}

// markDraining marks the apps of instances that start or end draining as changed. The
// caller holds s.mu.
func (s *Scheduler) markDraining(now map[string]drainingInstance) {
	for _, pair := range [][2]map[string]drainingInstance{{now, s.draining}, {s.draining, now}} {
		for id := range pair[0] {
			if _, both := pair[1][id]; !both {
				s.markAppChanged(s.placements.get(id).App)
			}
		}
	}
}

// logPlan logs the changes of a plan that has been written.
func (s *Scheduler) logPlan(d placement.Decision) {
	for _, p := range d.Stop {
		s.cfg.Log.Info("instance no longer placed", "app", p.App, "instance", p.Index, "cell", p.Cell)
	}
	for _, p := range d.Start {
		s.cfg.Log.Info("instance placed", "app", p.App, "instance", p.Index, "cell", p.Cell)
	}
	for _, t := range d.Rollouts {
		s.cfg.Log.Info("rollout changed", "app", t.App, "state", t.State, "reason", t.Reason)
	}
}
