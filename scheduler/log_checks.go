package scheduler

import (
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/cellreport"
)

// CheckLogs corrects the log lines of a cell in place, as cellreport.CheckLogs does, and announces any doubtful lines.
func (s *Scheduler) CheckLogs(cell string, lines []app.LogLine) {
	objections := cellreport.CheckLogs(cell, lines, func(name string) bool { return s.mayHaveRun(cell, name) })

	s.mu.Lock()
	defer s.mu.Unlock()
	s.warnOfObjections(cell, objections)

	c := s.checksOf(cell)
	if c.firstLogAt.IsZero() {
		c.firstLogAt = time.Now()
	}
	if time.Since(c.prunedAt) > lateReportTime {
		c.prunedAt = time.Now()
		maps.DeleteFunc(c.ran, func(name string, at time.Time) bool { return !s.hasAppOrTask(name) && time.Since(at) > lateReportTime })
	}
}

// mayHaveRun reports whether a cell may have output of an app or task.
func (s *Scheduler) mayHaveRun(cell, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	c := s.checksOf(cell)
	_, ran := c.ran[name]
	if ran || !s.hasAppOrTask(name) { // a stray, or it was removed; a new app doesn't inherit the lines
		return true
	}
	if slices.ContainsFunc(s.tasks.byName[name].Attempts, func(a app.Attempt) bool { return a.Cell == cell }) {
		return true
	}
	for key, in := range s.index.reportedByApp[name] {
		if key == (reportKey{cell, in.ID}) && !in.Stray { // it has been stopping since an earlier term
			c.ran[in.App] = time.Now()
			return true
		}
	}

	// Instances that ended in an earlier term have left no record, so each cell gets some time to deliver its backlog.
	a, isApp := s.apps[name]
	isCatchingUp := c.firstLogAt.IsZero() || time.Since(c.firstLogAt) < lateReportTime
	return isApp && a.CreatedAt.Before(s.started) && isCatchingUp
}

// hasAppOrTask reports whether an app or a task has a name. The caller holds s.mu.
func (s *Scheduler) hasAppOrTask(name string) bool {
	_, isApp := s.apps[name]
	_, isTask := s.tasks.byName[name]
	return isApp || isTask
}
