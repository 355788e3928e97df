package scheduler

import (
	"context"
	"time"

	"lattice/app"
	"lattice/scheduler/volumes"
)

// Order starts, stops, restarts, signals or pauses the containers of a Compose service. The order is carried out
// asynchronously. o must be valid. The error is app.ErrInvalid for other apps, and app.ErrConflict if a cell can't
// carry out the order now.
func (s *Scheduler) Order(ctx context.Context, name string, o app.Order) (app.App, error) {
	return s.changeApp(name, func(before app.App) (app.App, app.StoreChange, error) {
		if !before.Compose {
			return before, app.StoreChange{}, app.Invalid("can't %s %s: it isn't a Compose service: "+
				"if a Compose file describes it, run 'ltc compose up -d' first", o.Action, name)
		}

		a := before.WithOrder(o, time.Now())
		if !o.Starts() {
			c, err := s.withoutOldContainers(name, o)
			return a, c, err
		}

		a, err := s.withExternalPorts(a, before)
		if err != nil {
			return before, app.StoreChange{}, err
		}

		c, err := s.wake(&a, o.Action == app.OrderRestart)
		return a, c, err
	}, func(_, after app.App) {
		switch {
		case o.Stops():
			s.emitAppEvent(ctx, app.EventAppStopped, name, "its instances stop")
		case o.Starts():
			s.emitAppEvent(ctx, app.EventAppStarted, name, "%d instances %s", after.Instances, o.Action)
		case o.Action == app.OrderKill:
			s.emitAppEvent(ctx, app.EventAppUpdated, name, "its instances get the signal %s", after.Orders.Signal)
		default:
			s.emitAppEvent(ctx, app.EventAppUpdated, name, "its instances are %sd", o.Action)
		}
	})
}

// withoutOldContainers returns the change that carries out a non-starting order for the containers that are left from before
// an app became a Compose service. Such containers can only be stopped by removal.
func (s *Scheduler) withoutOldContainers(name string, o app.Order) (c app.StoreChange, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for p := range s.placementsOf(name) {
		switch {
		case !s.isOldContainer(p):
		case !o.Stops():
			return c, app.Conflict("can't %s %s: its container is from before it became a Compose service: "+
				"run 'ltc compose restart' first", o.Action, name)
		default:
			p.Replace = true
			c.PutPlacements = append(c.PutPlacements, p)
		}
	}

	return c, nil
}

// isOldContainer reports whether a placement runs in a container that takes no orders. The caller holds s.mu.
func (s *Scheduler) isOldContainer(p app.Placement) bool {
	in, reported := s.reportedInstance(p)
	return reported && !in.IsKept() && p.Ended == nil
}

// wake returns the change that lets the ended containers of a start again. Containers that can't start in place, such
// as on a cell that is gone, are replaced by the next plan. The caller holds s.writeMu.
func (s *Scheduler) wake(a *app.App, restart bool) (c app.StoreChange, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	locations := s.volumes.Locations()
	added := map[string]app.Resources{}
	room := s.headroomOf(a.Name)
	for p := range s.placementsOf(a.Name) {
		spec := s.specOf(p)
		switch {
		case restart && s.isOldContainer(p):
			p.Replace = true
			c.PutPlacements = append(c.PutPlacements, p)
		case p.Ended == nil && s.isOverWithCell(p):
			c.DeletePlacements = append(c.DeletePlacements, p.ID)
		case p.Ended == nil:
		case p.Replace, p.Revision != a.Revision && a.Rollout != nil && a.Rollout.State == app.RolloutRunning:
			// being replaced, and must not take the successor's volumes
		case !p.NeedsCell():
			c.DeletePlacements = append(c.DeletePlacements, p.ID)
		default:
			need := added[p.Cell]
			need.Add(spec.Resources(), 1)
			added[p.Cell] = need
			if !s.hasRoomToRun(p.Cell, need) {
				return c, app.Conflict("can't start %s: cell %s has its container, but not enough free memory or CPU: "+
					"stop something there, or let 'ltc compose up -d --force-recreate' make a new container", a.Name, p.Cell)
			}

			room.MemoryMB = room.MemoryMB - spec.MemoryMB
			room.Instances = room.Instances - 1
			if room.MemoryMB < 0 || room.Instances < 0 {
				return c, app.Conflict("can't start %s: with containers that are still stopping, its project would have "+
					"more than twice its quota: wait for them, or end them with 'ltc compose kill'", a.Name)
			}

			p.Ended = nil
			c.PutPlacements = append(c.PutPlacements, p)
			volumes.Create(&c, locations, &spec, p.Index, p.Cell) // recreates volumes that were removed in the meantime
		}
	}

	return c, nil
}

// isOverWithCell reports whether a placement on a lost cell counts as exited, because the restart policy lets no other
// cell take over. A placement with a volume waits for the cell instead. The caller holds s.mu.
func (s *Scheduler) isOverWithCell(p app.Placement) bool {
	a := s.apps[p.App]
	if a.Restart != app.RestartNever || s.knownCells[p.Cell].State != app.CellDead {
		return false
	}
	return len(a.NamedVolumes())+len(a.BoundPaths()) == 0
}

// hasRoomToRun reports whether a cell has the memory and CPU of need. If it's gone, the next plan decides. The caller holds s.mu.
func (s *Scheduler) hasRoomToRun(cell string, need app.Resources) bool {
	has, used := s.knownCells[cell].Capacity, s.usageOf(cell)
	return s.cellUnavailable(cell) || has == (app.Resources{}) ||
		((need.MemoryMB == 0 || used.reserved.MemoryMB+used.unlimitedMB+need.MemoryMB <= has.MemoryMB) &&
			(need.CPUMilli == 0 || has.CPUMilli == 0 || used.reserved.CPUMilli+need.CPUMilli <= has.CPUMilli))
}

// awaitsStart reports whether a reported instance of a is out of date, because the cell has yet to take the start
// order.
func awaitsStart(a *app.App, in app.Instance) bool {
	return in.IsKept() &&
		(in.Order < a.Orders.Restart || (in.Order < a.Orders.Start && (in.State == app.Completed || in.State == app.Crashed)))
}

// withOrders returns the state that an instance of a Compose service is going to report, if that's certain. So nobody
// takes an old exit for the result of a start, or waits for a cell that is gone. reported says whether the cell has
// reported the instance. The caller holds s.mu.
func (s *Scheduler) withOrders(a *app.App, in app.Instance, reported bool) app.Instance {
	switch {
	case !reported && a.Stopped && s.cellUnavailable(in.Cell):
		in.State = app.Completed
		in.Cause = app.CauseStopped
		in.Reason = "its cell isn't running it"
	case !reported && s.isOverWithCell(app.Placement{App: in.App, Cell: in.Cell}):
		in.State = app.Completed
		in.Reason = "its cell is lost"
		in.Exits = 1
		in.LastExit = &app.Exit{Code: app.LostExitCode, At: in.Since, LogDone: true}
	case awaitsStart(a, in):
		in.State = app.Claimed
		in.StartedAt = time.Time{}
		in.RetryAt = time.Time{}
		in.Crashes = 0
		in.Cause = ""
		in.Reason = ""
		in.Stopping = false
	}

	return in
}

func anyIndex(int) bool { return true }
