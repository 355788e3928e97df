package follow

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/imagetag"
)

// firstStartLimit is how long an update waits for a new app to start.
const firstStartLimit = 10 * time.Minute

// interval returns the time between two checks of an image. failed says that the last check, or the following update,
// has failed.
func interval(f app.Follow, image string, failed bool) time.Duration {
	usual := app.DefaultFollowInterval
	if strings.HasPrefix(image, app.ClusterImagePrefix) { // it costs no request
		usual = app.MinFollowInterval
	}
	if f.Interval == 0 || (failed && time.Duration(f.Interval) > usual) { // or one lost packet would keep an alert open for days
		return usual
	}
	return time.Duration(f.Interval)
}

// isNew reports whether a should get a version. After a rollback the app waits for the next version, rather than trying
// the versions in between.
func isNew(a *app.App, v app.ImageVersion) bool {
	_, rolledBack := a.Following.RolledBackAt(v.Digest)
	return !rolledBack && (v.Digest != a.Digest || v.Image != a.Image)
}

// maxAge is how long before the running image a new version may have been built. A fix for an old release can be
// younger than the newest release.
const maxAge = 90 * 24 * time.Hour

// isAncient reports whether an image was built long before the running image. Dates that can't be true say nothing:
// reproducible builds have none, or claim a year such as 1970, 1980 or 2000.
func isAncient(built, running, now time.Time) bool {
	const firstImages = 2013
	return built.Year() >= firstImages && running.Sub(now) < maxAge && running.Sub(built) > maxAge
}

// platformsOf returns the platforms on which a could run, sorted and separated by spaces, or "" if they are unknown.
// Dead cells count, because they may return.
func platformsOf(a *app.App, cells []app.Cell) string {
	var all []string
	for _, c := range cells {
		if c.Platform == "" && c.State == app.CellAlive {
			return a.PlacementRules.Platform
		}
		all = append(all, c.Platform)
	}

	slices.Sort(all)
	return cmp.Or(a.PlacementRules.Platform, strings.TrimSpace(strings.Join(slices.Compact(all), " ")))
}

// hold returns why an app doesn't get a new version now, or "" if there is no obstacle. others are the apps of the same
// project, and deploying says that the brain is deploying there. needsPerson means that the obstacle won't go away by itself.
func hold(s app.Status, f app.Follow, others []app.App, deploying bool, now time.Time) (why string, needsPerson bool) {
	const notAutomatic = "it isn't deployed automatically, because "
	a := &s.App
	if obstacle := cmp.Or(a.FollowObstacle(f), migration(a, others), failedElsewhere(a, others)); obstacle != "" {
		return notAutomatic + obstacle, true
	}

	window, err := app.ParseWindow(f.Window)
	if err != nil {
		return notAutomatic + err.Error(), true
	}
	return waitReason(s, f, window, others, deploying, now), false
}

// waitReason returns what the update of an app is waiting for, or "". The arguments are as for hold, and window is that of f.
func waitReason(s app.Status, f app.Follow, window app.Window, others []app.App, deploying bool, now time.Time) string {
	a := &s.App
	starting := func(in app.Instance) bool {
		return in.Crashes == 0 && (!in.Ready() || in.NotListening)
	}
	switch {
	case isIdle(s): // nothing would check the update
		return "it is waiting until the app is running"
	case a.GuardsData():
		return "it is waiting for a decision about the data that a failed update changed"
	case !window.IsOpen(now):
		return "it is waiting for the window " + f.Window
	case a.Unproven && now.Sub(a.CreatedAt) < firstStartLimit && slices.ContainsFunc(s.Instances, starting):
		// A database that is stopped during initialization may never start again.
		return "it is waiting until the app has started"
	case deploying: // which would fail because the app has changed
		return "it is waiting for a deploy to finish"
	case isRollingOut(*a), a.Compose && slices.ContainsFunc(others, func(o app.App) bool { return o.Compose && isRollingOut(o) }):
		return "it is waiting for another update to finish" // a service could fail only because its database is being replaced
	}

	return ""
}

// isIdle reports whether an app is stopped, paused or has completed.
func isIdle(s app.Status) bool {
	atWork := func(in app.Instance) bool {
		return in.State != app.Completed && in.ContainerState() != app.ContainerPaused
	}
	return s.App.DesiredInstances() == 0 || (len(s.Instances) > 0 && !slices.ContainsFunc(s.Instances, atWork))
}

// lastRejected returns the version that was last rolled back in a, or in a service with the same image, without the time.
func lastRejected(a *app.App, others []app.App) (last app.ImageVersion) {
	all := a.Following.Rejected
	for i := range others {
		if a.SharesImage(&others[i]) {
			all = slices.Concat(all, others[i].Following.Rejected)
		}
	}

	if len(all) > 0 {
		last = slices.MaxFunc(all, func(a, b app.ImageVersion) int { return a.At.Compare(b.At) })
		last.At = time.Time{}
	}
	return last
}

func isRollingOut(a app.App) bool { return a.Rollout != nil && !a.Rollout.Ended() }

// migration returns an obstacle if a service waits for the completion of another service with the same image, which
// prepares the data.
func migration(a *app.App, others []app.App) string {
	repository, _ := imagetag.Split(a.Image)
	for _, d := range a.Origin.DependsOn {
		for _, o := range others {
			same, _ := imagetag.Split(o.Image)
			if d.AwaitsCompletion() && d.Service == o.ServiceName() && same == repository {
				return "the service " + d.Service + " has to run first, which only 'ltc compose up' does"
			}
		}
	}
	return ""
}

// failedElsewhere returns an obstacle if another service has been rolled back from the version that is available for a. A worker without
// a health check would otherwise run it alone.
func failedElsewhere(a *app.App, others []app.App) string {
	var names []string
	for _, o := range others {
		if _, rolledBack := o.Following.RolledBackAt(a.Following.Available.Digest); rolledBack {
			names = append(names, o.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "it was rolled back in " + slices.Min(names)
}

// restartsWith reports whether a service's depends_on asks for a restart when another service is updated.
func restartsWith(s app.Status, updated *app.App) bool {
	cameAfter := updated.SharesImage(&s.App) && changedAt(&s.App).After(changedAt(updated)) // in the same release
	return !cameAfter && s.App.Compose && !s.App.Origin.OneOff && !s.App.Stopped && s.RunningCount() > 0 &&
		slices.ContainsFunc(s.App.Origin.DependsOn, func(d app.ComposeDependency) bool { return d.Restart && d.Service == updated.ServiceName() })
}

// withError returns s with the outcome of a check or an update.
func withError(s app.FollowStatus, err error, now time.Time) app.FollowStatus {
	switch {
	case err == nil:
		s.Error = ""
		s.FailingAt = time.Time{}
	case s.Error == "":
		s.FailingAt = now
		fallthrough
	default:
		text := err.Error()
		s.Error = strings.ToValidUTF8(text[:min(len(text), 1000)], "")
	}

	return s
}
