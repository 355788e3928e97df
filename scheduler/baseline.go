package scheduler

import (
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/placement"
)

// Without a health check, a new version must do what the old one did. When a rollout begins, the cell of one old instance
// surveys that instance, which isn't stopped meanwhile. The result is stored in the rollout, and goes to the cells of the
// new instances. These report an instance as started, or a Compose service as settled, only once it meets the baseline.

// surveyTimeout is how long a rollout waits for a survey. After that, it goes by the last report of the old instance.
const surveyTimeout = 5 * time.Second

// newBaseline returns the baseline with which the rollout of a begins. now is the app before the change.
func (s *Scheduler) newBaseline(now, a app.App) (b app.Baseline) {
	if !a.HasImpliedChecks() {
		return b
	}
	if r := now.Rollout; r != nil && r.State != app.RolloutDone { // the old instances may be gone, or not back yet
		b = mergeBaselines(b, r.Baseline)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	for p := range s.placementsOf(a.Name) {
		if p.Revision != a.Rollout.From || p.Ended != nil {
			continue
		}

		in, _ := s.reportedInstance(p)
		b.Ports = placement.Union(b.Ports, app.OpenPorts(in.Ports, in.Listeners))
		if s.canSurvey(p) && (b.Surveying == "" || in.Accepting()) {
			b.Surveying = p.ID
		}
	}
	return b
}

// mergeBaselines returns a final baseline that asks for everything in a and b.
func mergeBaselines(a, b app.Baseline) app.Baseline {
	return app.Baseline{Ports: placement.Union(a.Ports, b.Ports), HTTP: placement.Union(a.HTTP, b.HTTP)}
}

// canSurvey reports whether a survey of a placement can be expected. The caller holds s.mu.
func (s *Scheduler) canSurvey(p app.Placement) bool {
	cell := s.knownCells[p.Cell]
	in, _ := s.reportedInstance(p)
	_, heard := s.reports[p.Cell]
	hasContainer := !in.Asleep() || !in.StopsWhenIdle()
	return cell.State == app.CellAlive && cell.Protocol >= app.OldestProtocol && ((in.Up() && hasContainer) || !heard)
}

// surveyed returns the ID of the instance whose survey the rollout of a waits for, or "".
func surveyed(a *app.App) string {
	if a.Rollout == nil || a.Rollout.Ended() {
		return ""
	}
	return a.Rollout.Baseline.Surveying
}

// recordBaselines stores the surveys that cells have reported, and gives up those that won't come. The caller holds s.writeMu.
func (s *Scheduler) recordBaselines(now time.Time) error {
	var c app.StoreChange
	s.mu.Lock()
	for name := range s.index.changedApps {
		a := s.apps[name]
		if surveyed(&a) == "" {
			continue
		}

		r := *a.Rollout
		p := s.placements.get(r.Baseline.Surveying)
		in, _ := s.reportedInstance(p)
		switch {
		case in.Survey != nil && in.Survey.Revision == r.To:
			r.Baseline = mergeBaselines(r.Baseline, in.Survey.Baseline)
		case s.canSurvey(p) && now.Sub(r.StartedAt).Abs() < surveyTimeout:
			continue
		default:
			r.Baseline.Surveying = ""
		}

		a.Rollout = &r
		c.PutApps = append(c.PutApps, a)
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

// addTrial tells the cell which part an instance has in the rollout of a.
func addTrial(as *wire.Assignment, a app.App) {
	as.Outdated = as.App.Revision != a.Revision
	if surveyed(&a) == as.ID {
		as.Survey = a.Rollout.To
	}
	if isOnTrial(&a, as.App.Revision) {
		as.Trial = &a.Rollout.Baseline
	}
}

// isOnTrial reports whether a is being rolled out to a revision.
func isOnTrial(a *app.App, revision uint64) bool {
	return a.Rollout != nil && !a.Rollout.Ended() && revision == a.Rollout.To
}
