package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
)

// Report replaces the last report of a cell with the part of r that passes cellreport.Check. The error is
// app.ErrConflict if r only has the usage of instances, and the instances differ from the last report. The slice
// r.Instances isn't retained.
func (s *Scheduler) Report(r wire.CellReport) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r = s.checkReport(r)
	sortInstances(&r)

	before, heard := s.reports[r.Cell]
	before.Cell = r.Cell
	matters, whole := false, len(r.Usage) == 0
	switch {
	case whole:
		matters = s.applyReport(before, r)
		s.dropUnsupervised(func(in app.Instance) bool { return in.Cell == r.Cell })
	case r.Checksum != before.Checksum || len(r.Usage) != len(before.Instances):
		return fmt.Errorf("the instances of cell %q were %w: send the whole report", r.Cell, app.ErrConflict)
	default:
		s.applyUsage(r.Cell, before.Instances, r.Usage)
		r.Instances = before.Instances
		r.Usage = nil
	}

	s.index.imagesChanged = s.index.imagesChanged || !slices.Equal(before.Images, r.Images)
	if whole || len(s.reportDiffer.unstableSince) > 0 { // unstable instances become stable with time alone
		s.emitLimited(s.reportDiffer.diff(before.Instances, r.Instances, func(id string) bool { return s.isNewInstance(id, heard) }, time.Now()))
	}
	r.HostStatus = withClockSkew(r.HostStatus, time.Now())
	s.emitLimited(newWarnings(before, r))
	s.reports[r.Cell] = r
	if !heard || !sameHostStatus(before.HostStatus, r.HostStatus) || !r.HostResources.Equal(before.HostResources) ||
		before.NoSnapshots != r.NoSnapshots || before.DiskFault.Kind != r.DiskFault.Kind {
		s.changes.Publish(changes.Cell, r.Cell)
	}

	s.removeStoppedStrays(r)
	s.reportedAt[r.Cell] = time.Now()
	s.volumes.ApplyReport(before, r)
	s.changed.Notify()

	matters = matters || len(s.index.withheld) > 0 // any report may show that a writer has ended
	matters = matters || (whole && len(r.Strays) > 0)
	if matters || r.Tunnel != before.Tunnel || !r.Node.Equal(before.Node) || !r.HostResources.Equal(before.HostResources) {
		s.planRequested.Notify()
	}
	return nil
}

// sortInstances sorts the instances of a report by app, index and ID.
func sortInstances(r *wire.CellReport) {
	byApp := func(a, b app.Instance) int {
		return cmp.Or(strings.Compare(a.App, b.App), cmp.Compare(a.Index, b.Index), strings.Compare(a.ID, b.ID))
	}
	if !slices.IsSortedFunc(r.Instances, byApp) {
		slices.SortFunc(r.Instances, byApp)
		r.Checksum = "" // the usage would be in another order
	}
}

// sameHostStatus ignores the usage, which differs in every report.
func sameHostStatus(a, b *app.HostStatus) bool {
	if a == nil || b == nil {
		return a == b
	}
	other := *b
	other.Usage = a.Usage
	return reflect.DeepEqual(*a, other)
}

// newWarnings returns an event for each problem of a cell that its last report didn't have.
func newWarnings(before, after wire.CellReport) (es []app.Event) {
	if f := after.DiskFault; f.Kind != "" && f.Kind != before.DiskFault.Kind {
		es = append(es, app.Event{Kind: app.EventCellWarning, Cell: after.Cell, Index: app.NoIndex, Message: f.Text(after.Cell)})
	}
	if after.HostStatus == nil {
		return es
	}

	for _, w := range after.HostStatus.Warnings {
		if before.HostStatus == nil || !slices.Contains(before.HostStatus.Warnings, w) {
			es = append(es, app.Event{Kind: app.EventCellWarning, Cell: after.Cell, Index: app.NoIndex, Message: w})
		}
	}
	return es
}

// withClockSkew sets how far the clock of a cell is ahead of ours. It rounds all values, so
// that small differences don't count as changes.
func withClockSkew(v *app.HostStatus, now time.Time) *app.HostStatus {
	if v == nil {
		return nil
	}

	w := *v
	if !w.At.IsZero() {
		w.ClockSkew = app.Duration(w.At.Sub(now).Round(500 * time.Millisecond))
	}
	w.At = time.Time{}
	w.InodesFree = w.InodesFree / 1000 * 1000
	if w.DiskFreeMB > 100 { // less must not look like none
		w.DiskFreeMB = w.DiskFreeMB / 100 * 100
	}

	w.MemoryFreeMB -= w.MemoryFreeMB % 16
	if w.MemoryFreeMB > 256 {
		w.MemoryFreeMB -= w.MemoryFreeMB % 256
	}
	return &w
}

// isNewInstance reports whether an instance that its cell reports for the first time has
// really just been started. The first report of a cell also has instances that started
// before the brain did. The caller holds s.mu.
func (s *Scheduler) isNewInstance(id string, heard bool) bool {
	p, placed := s.placements[id]
	return placed && (heard || p.At.After(s.started))
}

// Drain excludes a cell from scheduling and moves the cell's instances to other cells, at most maxInFlight at a time; 0
// is app.DefaultDrainInFlight. The cell keeps draining until Undrain, even after leaving and returning. The error is
// app.ErrNotFound if there is no such cell.
func (s *Scheduler) Drain(ctx context.Context, cell string, maxInFlight int) error {
	if maxInFlight < 0 {
		return app.Invalid("cannot move %d instances at a time: it must be at least 1", maxInFlight)
	}
	if err := s.checkCellExists(cell); err != nil {
		return err
	}

	e := app.Event{
		Kind:    app.EventCellDraining,
		Cell:    cell,
		Actor:   app.ActorFromContext(ctx),
		Message: "its instances move to other cells and it gets no new ones",
	}
	drain := app.CellDrain{Cell: cell, Draining: true, MaxInFlight: maxInFlight, At: time.Now().UTC()}
	drain.ByAdmin = app.PrincipalFromContext(ctx).IsAdmin()
	return s.commitDrain(ctx, app.StoreChange{PutDrains: []app.CellDrain{drain}}, e)
}

// Undrain makes a cell available for scheduling again.
func (s *Scheduler) Undrain(ctx context.Context, cell string) error {
	s.mu.Lock()
	_, ordered := s.drains[cell]
	s.mu.Unlock()
	if !ordered {
		return s.checkCellExists(cell) // nothing to do if it isn't draining
	}
	return s.commitDrain(ctx, app.StoreChange{DeleteDrains: []string{cell}},
		app.Event{Kind: app.EventCellUndrained, Cell: cell, Actor: app.ActorFromContext(ctx), Message: "it gets new instances again"})
}

// checkCellExists returns app.ErrNotFound unless the cell is known or in use. It may be in
// use without having joined since the brain started.
func (s *Scheduler) checkCellExists(cell string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if _, ok := s.knownCells[cell]; ok {
		return nil
	}
	for needed := range s.cellsInUse() {
		if needed == cell {
			return nil
		}
	}
	return fmt.Errorf("cell %q %w", cell, app.ErrNotFound)
}

// commitDrain changes the drain of e.Cell. Only an admin can change an admin's drain. Other requests are silently
// ignored, because a cell that evacuates asks for a drain at every stop, and for the end of the drain at every start.
func (s *Scheduler) commitDrain(ctx context.Context, c app.StoreChange, e app.Event) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	byAdmin := s.drains[e.Cell].ByAdmin
	s.mu.Unlock()
	if byAdmin && !app.PrincipalFromContext(ctx).IsAdmin() {
		return nil
	}

	if err := s.commit(c); err != nil {
		return err
	}
	s.cfg.EmitEvent(e)
	s.planRequested.Notify()
	return nil
}

// IsDraining reports whether a cell was drained, even if the cell is gone.
func (s *Scheduler) IsDraining(cell string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drains[cell].Draining
}

func (s *Scheduler) cellUnavailable(cell string) bool {
	c, seen := s.knownCells[cell]
	return !seen || c.State == app.CellDead
}

// hasSnapshots reports whether a cell can have volumes with snapshots.
func (s *Scheduler) hasSnapshots(cell string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reports[cell].Snapshots
}
