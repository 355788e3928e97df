package scheduler

import (
	"fmt"
	"time"

	"lattice/app"
	"lattice/internal/changes"
)

const (
	// routerUpdateTime is how long routers may take to remove an instance.
	routerUpdateTime = 250 * time.Millisecond
	// drainCheckInterval is how often draining instances are checked for open requests.
	drainCheckInterval = 100 * time.Millisecond
)

// A drainingInstance gets no new requests, and is stopped when no requests are open.
type drainingInstance struct {
	since time.Time // when it was removed from the routers
	open  app.OpenRequests
	until time.Time // the deadline for stopping the instance
}

// busy reports whether the instance may have open requests or get new requests, and still has time.
func (d drainingInstance) busy(now time.Time) bool {
	return now.Sub(d.since) < routerUpdateTime || (d.open != app.OpenRequests{} && now.Before(d.until))
}

// updateDraining updates the open requests of draining instances. The caller holds s.mu.
func (s *Scheduler) updateDraining() {
	for id, d := range s.draining {
		p := s.placements.get(id)
		in, _ := s.reportedInstance(p)
		was := d
		d.open = s.cfg.OpenRequests(in, d.since)
		d.until = d.since.Add(s.apps[p.App].DrainLimit(d.open, s.hasNoSuccessor(p)))

		if d != was {
			s.draining[id] = d
			s.changes.Publish(changes.App, p.App)
			s.changed.Notify()
		}
	}
}

// hasNoSuccessor reports whether the instance that replaces p isn't placed yet, because p must
// stop first.
func (s *Scheduler) hasNoSuccessor(p app.Placement) bool {
	for other := range s.placementsOf(p.App) {
		if other.Index == p.Index && other.ID != p.ID {
			return false
		}
	}
	return p.Index < s.apps[p.App].DesiredInstances()
}

// cutEvents returns an event for each of the placements that is stopped with open requests that took too long. Call
// cutEvents before these placements are deleted.
func (s *Scheduler) cutEvents(stop []app.Placement) []app.Event {
	s.mu.Lock()
	defer s.mu.Unlock()

	var all []app.Event
	for _, p := range stop {
		if d := s.draining[p.ID]; d.open.Total() > 0 {
			e := placementEvent(app.EventInstanceCut, p)
			e.Message = fmt.Sprintf("stopped with open requests: it waited %v for %s", d.until.Sub(d.since), d.open)
			all = append(all, e)
		}
	}
	return all
}
