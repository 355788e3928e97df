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

// hold returns why an app doesn't get a new version now, or "" if there is no obstacle. others are the apps of the same
// project, and deploying says that the brain is deploying there.
func hold(s app.Status, f app.Follow, others []app.App, deploying bool, now time.Time) string {
	a := &s.App
	window, err := app.ParseWindow(f.Window)
	if obstacle := cmp.Or(a.FollowObstacle(f), migration(a, others), failedElsewhere(a, others)); obstacle != "" {
		return app.HeldForPerson + obstacle
	}

	atWork := func(in app.Instance) bool {
		return in.State != app.Completed && in.ContainerState() != app.ContainerPaused
	}
	starting := func(in app.Instance) bool {
		return in.Crashes == 0 && (!in.Ready() || in.NotListening)
	}
	switch {
	case err != nil:
		return app.HeldForPerson + err.Error()
	case a.DesiredInstances() == 0, len(s.Instances) > 0 && !slices.ContainsFunc(s.Instances, atWork): // nothing would check the update
		return "it waits until the app runs"
	case a.GuardsData():
		return "it waits for the decision about the data that a failed update has changed"
	case !window.IsOpen(now):
		return "it waits for the window " + f.Window
	case a.Unproven && now.Sub(a.CreatedAt) < firstStartLimit && slices.ContainsFunc(s.Instances, starting):
		// A database that is stopped during initialization may never start again.
		return "it waits until the app has started"
	case deploying: // which would fail because the app has changed
		return "it waits for a deploy to end"
	case isRollingOut(*a), a.Compose && slices.ContainsFunc(others, func(o app.App) bool { return o.Compose && isRollingOut(o) }):
		return "it waits for another update to end" // a service could fail only because its database is being replaced
	}

	return ""
}

func isRollingOut(a app.App) bool { return a.Rollout != nil && !a.Rollout.Ended() }

// migration returns an obstacle if a service waits for the completion of another service with the same image, which
// prepares the data.
func migration(a *app.App, others []app.App) string {
	repository, _ := imagetag.Split(a.Image)
	for _, d := range a.Origin.DependsOn {
		for _, o := range others {
			same, _ := imagetag.Split(o.Image)
			if d.Condition == "service_completed_successfully" && d.Service == o.ServiceName() && same == repository {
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
	return s.App.Compose && !s.App.Origin.OneOff && !s.App.Stopped && s.RunningCount() > 0 &&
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
