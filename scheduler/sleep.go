package scheduler

import (
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/wire"
)

// Cells decide when their instances sleep. The scheduler only tells each cell about the rest of a group, see app.SleepOrder.

// sleepPolicy returns the policy of an app, which need not exist. The caller holds s.mu.
func (s *Scheduler) sleepPolicy(name string) app.SleepPolicy {
	a, ok := s.apps[name]
	if !ok {
		return app.SleepPolicy{}
	}
	return a.SleepPolicy(s.projects[app.ProjectOf(name)])
}

// indexSleeper updates index.sleepers after an app or its project has changed. The caller holds s.mu.
func (s *Scheduler) indexSleeper(name string) {
	group := app.SleepGroup(name)
	before, now := s.index.sleepers[group][name], s.sleepPolicy(name)
	switch {
	case now == before:
		return
	case now.After == 0:
		deleteNested(s.index.sleepers, group, name)
	default:
		putNested(s.index.sleepers, group, name, now)
	}

	s.index.changedSleepGroups[group] = true
	for p := range s.placementsOf(name) {
		s.notifyCell(p.Cell)
	}
}

// markSleeperChanged records that other cells may have to hear about an app's instances. The caller holds s.mu, and must
// call notifySleepGroups.
func (s *Scheduler) markSleeperChanged(name string) {
	if len(s.index.sleepers) > 0 {
		s.index.changedSleepGroups[app.SleepGroup(name)] = true
	}
}

// notifySleepGroups sends new orders to the cells of the groups that have changed. The caller holds s.mu.
func (s *Scheduler) notifySleepGroups() {
	for group := range s.index.changedSleepGroups {
		for name := range s.index.sleepers[group] {
			for p := range s.placementsOf(name) {
				s.notifyCell(p.Cell)
			}
		}
	}
	clear(s.index.changedSleepGroups)
}

// addSleepOrders sets Assignment.Sleep in the desired state of a cell. The caller holds s.mu.
func (s *Scheduler) addSleepOrders(cell string, assignments []wire.Assignment) {
	if len(s.index.sleepers) == 0 {
		return
	}

	byGroup := map[string]app.SleepOrder{}
	for i := range assignments {
		as := &assignments[i]
		group := app.SleepGroup(as.App.Name)
		policy, sleeps := s.index.sleepers[group][as.App.Name]
		if !sleeps || as.App.HostNetwork { // an earlier revision may have that
			continue
		}

		order, known := byGroup[group]
		if !known {
			order.Group = slices.Sorted(maps.Keys(s.index.sleepers[group]))
			order.Elsewhere, order.Busy = s.sleepElsewhere(cell, order.Group)
			byGroup[group] = order
		}

		order.SleepPolicy = policy
		as.Sleep = &order
	}
}

// sleepElsewhere returns the state of the instances that some apps have on other cells, and the first that is busy. The
// caller holds s.mu.
func (s *Scheduler) sleepElsewhere(cell string, names []string) (state app.Elsewhere, busy string) {
	for _, name := range names {
		for _, p := range s.index.placementsByApp[name].sorted() {
			if p.Cell == cell || p.Ended != nil || s.apps[name].Stopped {
				continue
			}

			switch in, reported := s.reportedInstance(*p); {
			case !reported:
				state = app.ElsewhereUnknown
			case in.KeepsGroupAwake():
				return app.ElsewhereBusy, in.Name()
			case state == "":
				state = app.ElsewhereIdle
			}
		}
	}

	return state, ""
}
