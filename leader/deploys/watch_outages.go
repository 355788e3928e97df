package deploys

import (
	"slices"

	"lattice/app"
)

// An outageWatch decides whether the crashes of an app may be due to another service, and so say nothing about its release.
type outageWatch struct {
	release record
	status  func(name string) (app.Status, error)

	wasUp   map[string]bool // the apps of the set that have run during the watch
	lost    []string        // those among them that are away now
	excused map[string]bool
}

// observe looks at the apps of the release's set. Many files have no depends_on, so the loss of any of them counts.
func (w *outageWatch) observe() {
	w.lost = nil
	for _, name := range w.release.Members {
		s, err := w.status(name)
		if w.wasUp[name] && (err != nil || isAway(s)) {
			w.lost = append(w.lost, name)
		} else if err == nil && !isAway(s) && slices.ContainsFunc(s.Instances, app.Instance.Up) {
			w.wasUp[name] = true
		}
	}
}

// excuses reports whether an app has been seen with crashes during an outage. That lasts, because the app may need long to recover.
func (w *outageWatch) excuses(s app.Status) bool {
	name := s.App.Name
	hasCrashed := slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.IsCurrent(s.App) && in.Crashes > 0 })
	if hasCrashed && !w.excused[name] {
		mayNeed := func(other string) bool { return other != name && !slices.Contains(w.dependencies(other), name) }
		w.excused[name] = slices.ContainsFunc(w.lost, mayNeed) || slices.ContainsFunc(w.dependencies(name), w.isDown)
	}
	return w.excused[name]
}

// mayBegin reports whether another app that an app may need is on a cell that doesn't answer. Within seconds, that is either
// over or an outage.
func (w *outageWatch) mayBegin(name string, cells []app.Cell) bool {
	isInDoubt := func(in app.Instance) bool {
		return slices.ContainsFunc(cells, func(c app.Cell) bool { return c.ID == in.Cell && c.State != app.CellAlive })
	}
	return slices.ContainsFunc(slices.Concat(w.release.Members, w.dependencies(name)), func(other string) bool {
		s, _ := w.status(other) // an app that is gone has no instances
		return other != name && slices.ContainsFunc(s.Instances, isInDoubt)
	})
}

// dependencies returns the apps that an app needs, directly or not.
func (w *outageWatch) dependencies(name string) []string {
	needsOf := func(name string) []string {
		s, _ := w.status(name) // an app that is gone needs nothing
		return s.App.DataUse().Needs
	}
	return app.DataUse{App: name, Needs: needsOf(name)}.Dependencies(needsOf)
}

// isDown reports whether an app doesn't work, for a reason other than the release.
func (w *outageWatch) isDown(name string) bool {
	s, err := w.status(name)
	isOfRelease := s.App.Revision == w.release.Revisions[name]
	return err == nil && (isAway(s) || (!isOfRelease && isRestarting(s)))
}

// isAway reports whether a user or the cluster keeps all instances of an app from running. A job that has done its work isn't away.
func isAway(s app.Status) bool {
	if slices.ContainsFunc(s.Instances, app.Instance.Succeeded) {
		return false
	}

	obstacles := []app.Cause{app.CauseCellDisk, app.CauseLease, app.CauseVolume, app.CauseDataChanged, app.CauseNewerData, app.CauseStopped}
	mayRun := func(in app.Instance) bool {
		return in.State != app.Unclaimed && !in.Paused && !slices.Contains(obstacles, in.Cause) && (in.Up() || !isCrowdedOut(in))
	}
	return s.App.Stopped || (s.App.DesiredInstances() > 0 && !slices.ContainsFunc(s.Instances, mayRun))
}

// isRestarting reports whether all instances of an app have crashed, or are stopping or starting.
func isRestarting(s app.Status) bool {
	mayWork := func(in app.Instance) bool {
		isStarting := (in.HasProcess() && !in.Started()) || in.Health == app.HealthStarting || (in.NotListening && len(s.App.Ports) > 0)
		return !isStarting && !in.Stopping && !in.Restarting() && !in.Failed()
	}
	return len(s.Instances) > 0 && !slices.ContainsFunc(s.Instances, mayWork)
}
