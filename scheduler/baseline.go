package scheduler

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/placement"
)

// Without a health check, a new version must do what the old one did. When a rollout begins, the cell of one old instance
// surveys that instance, which isn't stopped meanwhile. The result is stored in the rollout, and goes to the cells of the
// new instances. These report an instance as started, or a Compose service as settled, only once it meets the baseline.
// With a health check, there is no survey, and a new version only has to open the ports behind the routes that have worked.

// surveyTimeout is how long a rollout waits for a survey. After that, it goes by the last report of the old instance.
const surveyTimeout = 5 * time.Second

// newBaseline returns the baseline with which the rollout of a begins. now is the app before the change.
func (s *Scheduler) newBaseline(now, a app.App) (b app.Baseline) {
	hasOwnCheck := !a.HasImpliedChecks()
	if a.NoImpliedChecks || (hasOwnCheck && a.IsDatabase()) {
		return b
	}

	// After an unfinished rollout, the old instances may be gone, or not back yet.
	var earlier app.Baseline
	if r := now.Rollout; r != nil && r.State != app.RolloutDone {
		earlier = r.Baseline
	}
	b = mergeBaselines(b, earlier)

	s.mu.Lock()
	defer s.mu.Unlock()

	primary := cmp.Or(now.Ports...)
	for p := range s.placementsOf(a.Name) {
		if p.Revision != a.Rollout.From || p.Ended != nil {
			continue
		}

		in, _ := s.reportedInstance(p)
		if len(in.Ports) > 0 {
			primary = in.Ports[0].Container
		}
		b.Ports = placement.Union(b.Ports, app.OpenPorts(in.Ports, in.Listeners))
		if !hasOwnCheck && s.canSurvey(p) && (b.Surveying == "" || in.Accepting()) {
			b.Surveying = p.ID
		}
	}

	b.Routes = sinceLastGood(app.RoutedPorts(now, a, primary), earlier.Routes, b.Ports)
	if !hasOwnCheck {
		return b
	}

	// The app's own check decides about everything but the routes.
	b.Routes = slices.DeleteFunc(b.Routes, func(r app.RoutedPort) bool { return !slices.Contains(b.Ports, r.From) })
	if len(b.Routes) == 0 {
		return app.Baseline{}
	}
	return b
}

// sinceLastGood returns routes with the ports that they had before an unfinished rollout moved them. open has the ports that have worked.
func sinceLastGood(routes, earlier []app.RoutedPort, open []int) []app.RoutedPort {
	for i, r := range routes {
		j := slices.IndexFunc(earlier, func(e app.RoutedPort) bool { return e.To == r.From && e.IsDefault == r.IsDefault })
		if j >= 0 && !slices.Contains(open, r.From) {
			routes[i].From = earlier[j].From
			routes[i].StandsIn = earlier[j].StandsIn && r.StandsIn
		}
	}
	return routes
}

// mergeBaselines returns a final baseline with the ports of a and b, and the routes of a.
func mergeBaselines(a, b app.Baseline) app.Baseline {
	return app.Baseline{Ports: placement.Union(a.Ports, b.Ports), HTTP: placement.Union(a.HTTP, b.HTTP), Routes: a.Routes}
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

// owesBaseline reports whether an instance that may be ready has yet to meet the baseline of the rollout of a.
func owesBaseline(a *app.App, in app.Instance) bool {
	if !isOnTrial(a, in.Revision) {
		return false
	}
	return in.Settling || (in.NotListening && !a.HasImpliedChecks() && len(a.Rollout.Baseline.Routes) > 0)
}

// isOnTrial reports whether a is being rolled out to a revision.
func isOnTrial(a *app.App, revision uint64) bool {
	return a.Rollout != nil && !a.Rollout.Ended() && revision == a.Rollout.To
}
