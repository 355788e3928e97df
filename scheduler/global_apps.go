package scheduler

import (
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

// updateGlobalApps gives each app with Scale.Global as many instances as there are cells that may run the app, as far
// as the project's quota allows. The caller holds s.writeMu.
func (s *Scheduler) updateGlobalApps(cells []app.Cell) error {
	s.mu.Lock()
	if len(s.index.globalApps) > 0 {
		cells = s.allCells(cells)
	}

	var c app.StoreChange
	var events []app.Event
	heldBack := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(s.index.globalApps)) {
		a := s.apps[name]
		wanted := s.cellsFor(&a, cells)
		n, refusal := s.allowedInstances(c, a, wanted)
		e := app.Event{App: name, Index: app.NoIndex}

		if n != a.Instances {
			e.Kind = app.EventAppScaled
			e.Message = fmt.Sprintf("from %d to %d instances: one on each cell", a.Instances, n)
			a.Instances = n
			c.PutApps = append(c.PutApps, a)
			events = append(events, e)
		}

		if refusal != nil {
			heldBack[name] = wanted
			if s.heldBack[name] != wanted {
				e.Kind = app.EventInstanceRefused
				e.Message = fmt.Sprintf("it runs on only %d of %d cells: %v", n, wanted, refusal)
				events = append(events, e)
			}
		}
	}
	s.mu.Unlock()

	if err := s.writeEach(c); err != nil {
		return err
	}

	s.heldBack = heldBack
	for _, e := range events {
		s.cfg.EmitEvent(e)
	}
	return nil
}

// allowedInstances returns how many of the wanted instances the quotas allow a, in addition to c, and
// why if that's fewer. The caller holds s.mu.
func (s *Scheduler) allowedInstances(c app.StoreChange, a app.App, wanted int) (n int, refusal error) {
	had := a.Instances
	check := func(n int) error {
		a.Instances = n
		return s.checkQuotas(app.StoreChange{PutApps: append(slices.Clip(c.PutApps), a)})
	}

	if wanted <= had {
		return wanted, nil
	}
	if refusal = check(wanted); refusal == nil {
		return wanted, nil
	}

	for n = had; check(n+1) == nil; n++ {
	}
	return n, refusal
}

// withGlobalInstances gives an app that becomes global the future number of instances, so that a quota can refuse the
// change.
func (s *Scheduler) withGlobalInstances(before, a app.App) app.App {
	if !a.Global || before.Global {
		return a
	}

	cells, _ := s.cfg.Members()
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.projectOf(a.Name).HasQuota() {
		a.Instances = s.cellsFor(&a, s.allCells(cells))
	}
	return a
}

// cellsFor returns how many of the cells, a result of allCells, may run a. The cell of an instance also counts while
// gone or draining, so that the other instances don't move. The caller holds s.mu.
func (s *Scheduler) cellsFor(a *app.App, cells []app.Cell) int {
	own := map[string]bool{}
	for p := range s.placementsOf(a.Name) {
		own[p.Cell] = true
	}

	for _, c := range cells {
		switch {
		case c.State != app.CellAlive:
		case a.UnmetConstraint(c) != "":
			delete(own, c.ID)
		case !c.Draining:
			own[c.ID] = true
		}
	}
	return min(len(own), app.MaxInstances)
}
