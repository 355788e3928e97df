package scheduler

import (
	"fmt"
	"math/bits"
	"slices"
	"time"

	"lattice/app"
)

// crashLoopThreshold is the number of crashes after which only the 8th, 16th, 32nd and so on is
// reported, and that the instance is healthy only after app.StableTime.
const crashLoopThreshold = 4

// A reportDiffer derives events from the differences between two reports of a cell. If a
// report is lost, events come later, and events for changes that were undone by then are
// missing.
type reportDiffer struct {
	unstableSince map[string]time.Time // since when an instance in a crash loop has been running, by ID
}

// diff returns the events between two reports of a cell. isNew says whether an instance that
// is missing in before has just been started. The first report after a start of the brain,
// or after the cell was gone, also has older instances.
func (d *reportDiffer) diff(before, after []app.Instance, isNew func(id string) bool, now time.Time) []app.Event {
	was := make(map[string]*app.Instance, len(before))
	for i := range before {
		was[before[i].ID] = &before[i]
	}

	var es []app.Event
	for _, in := range after {
		old, known := was[in.ID]
		delete(was, in.ID)
		if in.Cause == app.CauseKilled && (!known || old.Cause != app.CauseKilled) && !in.Stray {
			es = append(es, killEvent(in))
		}

		switch {
		case in.Stray, in.Task != nil: // tasks have their own events
		case known:
			es = append(es, withActions(d.diffInstance(*old, in, now), *old, in)...)
		case isNew(in.ID):
			es = append(es, instanceEvent(app.EventInstanceClaimed, in, "starting on %s", in.Cell))
			none := app.Instance{State: app.Claimed}
			es = append(es, withActions(d.diffInstance(none, in, now), none, in)...)
		}
	}

	for _, in := range before { // not over the map, to keep the order
		if _, gone := was[in.ID]; gone && !in.Stray && in.Task == nil && in.State != app.Completed {
			delete(d.unstableSince, in.ID)
			es = append(es, instanceEvent(app.EventInstanceStopped, in, "stopped on %s", in.Cell))
		}
	}
	return es
}

// withActions adds the actions on a kept container to the last event. In a crash loop, there may be no event.
func withActions(es []app.Event, old, in app.Instance) []app.Event {
	actions := app.ContainerActions(old, in)
	switch {
	case len(actions) == 0:
		return es
	case in.Paused && !old.Paused:
		es = append(es, instanceEvent(app.EventInstancePaused, in, "its processes are frozen"))
	case old.Paused && !in.Paused && in.Started():
		es = append(es, instanceEvent(app.EventInstanceUnpaused, in, "its processes continue"))
	case len(es) == 0 && in.Crashes >= crashLoopThreshold:
		return nil
	case len(es) == 0:
		es = append(es, instanceEvent(app.EventInstanceStarted, in, "its container is %s", in.ContainerState()))
	}

	last := &es[len(es)-1]
	last.Actions = actions
	if slices.Contains(actions, "die") {
		last.ExitCode = in.LastExit.Code
	}
	return es
}

// diffInstance returns the events between two reports of one instance.
func (d *reportDiffer) diffInstance(old, in app.Instance, now time.Time) []app.Event {
	var es []app.Event
	if n := in.Crashes - old.Crashes; n > 0 || (in.State == app.Crashed && old.State != app.Crashed) {
		delete(d.unstableSince, in.ID)
		if reportsCrash(in.Crashes, max(n, 1)) || in.Reason != old.Reason {
			es = append(es, crashEvent(old, in))
		}
	}
	if in.Halted() && in.Exits == old.Exits {
		return es // no process has ended
	}

	if in.State == app.Completed && (old.State != app.Completed || in.Exits != old.Exits) {
		e := instanceEvent(app.EventInstanceCompleted, in, "%s", in.Reason)
		if in.Halted() {
			e.Kind = app.EventInstanceStopped
		}
		e.GUID = old.GUID
		return append(es, e)
	}

	if in.Pull != nil && old.Pull == nil {
		es = append(es, instanceEvent(app.EventInstancePulling, in, "pulling its image"))
	}
	if in.State == app.Claimed && in.GUID != "" && in.GUID != old.GUID && in.Crashes < crashLoopThreshold {
		es = append(es, instanceEvent(app.EventInstanceStarted, in, "its container has started"))
	}

	up, wasUp := in.Started(), old.Started() && old.GUID == in.GUID
	switch since, quiet := d.unstableSince[in.ID]; {
	case up && !wasUp && in.Crashes >= crashLoopThreshold:
		d.unstableSince[in.ID] = now
	case up && !wasUp && in.Unready:
		es = append(es, instanceEvent(app.EventInstanceRunning, in, "running on %s; it gets requests once it is ready", in.Cell))
	case up && !wasUp:
		es = append(es, instanceEvent(app.EventInstanceRunning, in, "healthy on %s", in.Cell))
	case up && quiet && now.Sub(since) >= app.StableTime:
		delete(d.unstableSince, in.ID)
		es = append(es, instanceEvent(app.EventInstanceRunning, in, "healthy for %s after %d crashes", app.StableTime, in.Crashes))
	}

	if up && in.Unready && ((wasUp && !old.Unready) || (failsReadiness(in) && !(wasUp && failsReadiness(old)))) {
		es = append(es, instanceEvent(app.EventInstanceUnready, in, "it gets no requests: %s", in.Reason))
	}
	if up && !in.Unready && wasUp && old.Unready {
		es = append(es, instanceEvent(app.EventInstanceReady, in, "it gets requests"))
	}
	if up && in.Cause == app.CauseClosedPort && in.Reason != old.Reason {
		es = append(es, instanceEvent(app.EventInstanceUnreachable, in, "%s", in.Reason))
	}
	if in.Stopping && !old.Stopping {
		es = append(es, instanceEvent(app.EventInstanceStopping, in, "stopping on %s", in.Cell))
	}
	return es
}

// failsReadiness reports whether an instance isn't ready although it should be by now.
func failsReadiness(in app.Instance) bool {
	return in.Cause == app.CauseUnready || in.Cause == app.CauseReadyTimeout || (in.Cause == app.CauseAtWork && in.Unready)
}

// crashEvent returns the event of a crash. GUID is the container that crashed, not its
// replacement.
func crashEvent(old, in app.Instance) app.Event {
	e := instanceEvent(app.EventInstanceCrashed, in, "%s", in.Reason)
	e.GUID = old.GUID
	e.Count = in.Crashes
	if in.Crashes > 1 {
		e.Message += fmt.Sprintf(" (crash %d)", in.Crashes)
	}
	return e
}

// killEvent returns the event of an instance or task that had to be killed.
func killEvent(in app.Instance) app.Event {
	e := instanceEvent(app.EventInstanceKilled, in, "%s", in.Reason)
	if in.Task != nil {
		e.Kind = app.EventTaskKilled
		e.App = ""
		e.Task = in.App
		e.Index = app.NoIndex
	}
	return e
}

// reportsCrash reports whether any of the last n crashes, up to the total count, is worth an
// event: all up to crashLoopThreshold, then each time the count reaches a power of two.
func reportsCrash(count, n int) bool {
	return count-n < crashLoopThreshold || bits.Len(uint(count)) != bits.Len(uint(count-n))
}

func instanceEvent(kind string, in app.Instance, format string, args ...any) app.Event {
	return app.Event{
		Kind:     kind,
		App:      in.App,
		Cell:     in.Cell,
		Instance: in.ID,
		Index:    in.Index,
		GUID:     in.GUID,
		Message:  fmt.Sprintf(format, args...),
	}
}
