package scheduler

import (
	"maps"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/cellreport"
)

const (
	// lateReportTime is how long after its removal an instance may be reported for the first time.
	lateReportTime = 10 * time.Minute

	// objectionTime is how long objections must last to be a problem, and the least time between their events. An
	// honest cell can cause brief objections, for example during a change of address.
	objectionTime = time.Minute
)

// reportChecks is the state for validating a cell's reports. The state is guarded by Scheduler.mu, and outlasts the
// cell's death.
type reportChecks struct {
	heard   bool                       // the cell has sent a whole report in this term
	removed map[string]removedInstance // by ID

	ran        map[string]time.Time // the apps and tasks that it has had in this term, with the time of the last change
	prunedAt   time.Time            // when removed apps and tasks were last deleted from ran
	firstLogAt time.Time            // when it first sent log lines in this term

	objections cellreport.Objections // to its last report
	claimed    []app.Instance        // the instances of that report, if there were objections
	since      time.Time             // when the objections began
	warnedAt   time.Time
}

// A removedInstance is an instance whose record is gone, but that may still be on the cell.
type removedInstance struct {
	cellreport.Instance
	at time.Time
}

// checksOf returns the state for a cell. The caller holds s.mu.
func (s *Scheduler) checksOf(cell string) *reportChecks {
	if s.checks[cell] == nil {
		s.checks[cell] = &reportChecks{removed: map[string]removedInstance{}, ran: map[string]time.Time{}}
	}
	return s.checks[cell]
}

// expectLateReport lets a cell report an instance whose record is about to go. The caller holds s.mu.
func (s *Scheduler) expectLateReport(id string, in cellreport.Instance) {
	c := s.checksOf(in.Cell)
	c.removed[id] = removedInstance{in, time.Now()}
	c.ran[in.App] = time.Now()
}

// checkReport returns the usable part of a report, and announces any objections to the rest. The caller holds s.mu.
func (s *Scheduler) checkReport(claimed wire.CellReport) wire.CellReport {
	r, objections := cellreport.Check(claimed, s.givenTo(claimed.Cell))
	c := s.checksOf(r.Cell)
	if len(c.objections) == 0 {
		c.since = time.Now().UTC()
	}
	c.objections = objections
	s.warnOfObjections(r.Cell, objections)
	if len(r.Usage) > 0 {
		return r
	}

	c.heard = true
	c.claimed = nil
	maps.DeleteFunc(c.removed, func(_ string, in removedInstance) bool { return time.Since(in.at) > lateReportTime })
	if len(objections) > 0 {
		c.claimed = append(c.claimed, claimed.Instances...)
		r.Checksum = "" // so the next report is whole, and is checked again
	}
	return r
}

// recheckInstances validates the instances of a cell again after gossip has told its address. The caller holds s.mu.
func (s *Scheduler) recheckInstances(cell string) {
	before, heard := s.reports[cell]
	if !heard {
		return
	}

	claimed := wire.CellReport{Cell: cell, Instances: before.Instances}
	if original := s.checksOf(cell).claimed; original != nil {
		claimed.Instances = original
	}
	checked, objections := cellreport.Check(claimed, s.givenTo(cell))

	after := before
	after.Instances = checked.Instances
	sortInstances(&after)
	if len(objections) > 0 {
		after.Checksum = ""
	}
	s.applyReport(before, after)
	s.reports[cell] = after
}

// CheckRouterReport returns the usable part of a report from a cell's router, and announces any objections to the rest.
func (s *Scheduler) CheckRouterReport(claimed wire.RouterReport) wire.RouterReport {
	r, objections := cellreport.CheckRouter(claimed)
	if len(objections) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.warnOfObjections(r.Cell, objections)
	}
	return r
}

// warnOfObjections emits an event, unless the cell has just had one. The caller holds s.mu.
func (s *Scheduler) warnOfObjections(cell string, objections cellreport.Objections) {
	c := s.checksOf(cell)
	if len(objections) == 0 || time.Since(c.warnedAt) < objectionTime {
		return
	}

	c.warnedAt = time.Now()
	why := strings.Join(objections, "; ")
	s.cfg.Log.Info("parts of a cell's report are ignored", "cell", cell, "reason", why)
	s.cfg.EmitEvent(app.Event{Kind: app.EventCellWarning, Cell: cell, Index: app.NoIndex, Message: "parts of its report are ignored: " + why})
}

// problem returns the objections to the reports of a cell, if they have lasted.
func (c *reportChecks) problem(cell string) (p app.Problem, lasts bool) {
	if len(c.objections) == 0 {
		return p, false
	}

	p = app.Problem{
		What:   "sends reports that contradict the brain's records",
		Error:  strings.Join(c.objections, "; "),
		Since:  c.since,
		Cell:   cell,
		Advice: "look at that machine; if somebody else may control it, run 'ltc cell remove " + cell + "'",
	}
	return p, time.Since(c.since) >= objectionTime
}

// givenTo returns the facts that a cell's reports are compared with. The caller holds s.mu while using the result.
func (s *Scheduler) givenTo(cell string) cellreport.Given {
	return cellreport.Given{
		Address:     s.knownCells[cell].Address,
		Subnet:      s.network.Cells[cell].Subnet,
		FirstReport: !s.checksOf(cell).heard,
		Instance:    func(id, name string) (cellreport.Instance, bool) { return s.givenInstance(cell, id, name) },
		Volume:      s.volumes.Given,
	}
}

func (s *Scheduler) givenInstance(cell, id, name string) (cellreport.Instance, bool) {
	if p := s.placements[id]; p != nil {
		in := cellreport.Instance{Cell: p.Cell, App: p.App, Index: p.Index, HasPortRoutes: len(s.apps[p.App].PortRoutes) > 0}
		if s.specs[app.RevisionKey{App: p.App, Number: p.Revision}] != nil { // otherwise the cell gets the current one
			in.Revision = p.Revision
		}
		return in, true
	}

	for _, attempt := range s.tasks.byName[name].Attempts {
		if attempt.ID == id {
			return cellreport.Instance{Cell: attempt.Cell, App: name, IsTask: true}, true
		}
	}

	if was := s.index.reportedByApp[name][reportKey{cell, id}]; was != nil && !was.Stray { // it's still stopping
		return cellreport.Instance{Cell: cell, App: name, Index: was.Index, IsTask: was.Task != nil}, true
	}

	removed, ok := s.checksOf(cell).removed[id]
	return removed.Instance, ok
}
