package scheduler

import (
	"maps"
	"slices"

	"lattice/app"
)

// Problems returns the schedules and planned backups that fail. Their failures have events already.
func (s *Scheduler) Problems() []app.Problem {
	var all []app.Problem
	for _, sch := range s.Schedules() {
		sch.History = slices.Clone(sch.History)
		for i, r := range sch.History { // it only has the results of tasks that have ended
			if r.Task == "" || r.State == app.Completed {
				continue
			}
			if t, err := s.Task(r.Task); err == nil && t.State == app.Pending {
				sch.History[i].State = t.State
				sch.History[i].Reason = t.Reason
			}
		}

		if p, failing := sch.Failure(); failing {
			all = append(all, p)
		}
	}

	for _, v := range s.Volumes().List() {
		if p, failing := v.Failure(); failing {
			all = append(all, p)
		}
	}
	return all
}

// CellProblems returns the work that keeps failing on the cells that respond, sorted by cell.
func (s *Scheduler) CellProblems() []app.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()

	var all []app.Problem
	for _, cell := range slices.Sorted(maps.Keys(s.reports)) {
		if s.cellUnavailable(cell) {
			continue
		}
		if p, lasts := s.checksOf(cell).problem(cell); lasts {
			all = append(all, p)
		}

		for _, p := range s.reports[cell].Problems {
			p.Cell = cell
			all = append(all, p)
		}
	}

	return all
}
