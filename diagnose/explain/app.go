package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// AnyInstance makes App explain the instance with the most trouble.
const AnyInstance = -1

// App explains the state of an app, using the instance with the given index as an example.
func App(f Input, st app.Status, index int) Explanation {
	in := worstInstance(st, index, f.Now)
	ac := appContext{Input: f, status: st, instance: in}
	s := Explanation{Subject: "app " + st.App.Name, History: truncate(ac.history(), f.Program, st.App.Name), Status: ac.currentStatus()}
	s.Healthy, s.Summary, s.Suggestions = ac.diagnose()
	s = ac.withFork(ac.withSleep(ac.withServing(s)))
	return f.withProblems(s, affects(st.App.Name))
}

// An appContext is an app and the instance to explain it by.
type appContext struct {
	Input
	status   app.Status
	instance app.Instance // Index is -1 if the app has none
}

// worstInstance returns the instance with the most trouble; of the same index, the
// newest revision.
func worstInstance(st app.Status, index int, now time.Time) app.Instance {
	best := app.Instance{Index: -1}
	worst := -1
	for _, in := range st.Instances {
		if !in.Staying() || (index != AnyInstance && in.Index != index) {
			continue
		}

		n := 2 * severity(in, now)
		if in.RecentFailures.Recur(now) || in.MemoryGrowth.IsRecent(now) {
			n = max(n, 3) // worse than a past crash, and less urgent than anything current
		}
		if n > worst || (n == worst && in.Index == best.Index && in.Revision > best.Revision) {
			best = in
			worst = n
		}
	}
	return best
}

// severity ranks the trouble of an instance: 0 is healthy, 2 and above needs
// attention.
func severity(in app.Instance, now time.Time) int {
	switch {
	case in.Succeeded(), in.Halted():
		return 0
	case in.State == app.Crashed, in.State == app.Completed:
		return 5
	case in.State == app.Unclaimed && in.Reason != "":
		return 4
	case in.State == app.Claimed && in.Crashes > 0, in.KeepsCrashing(now):
		return 4
	case !in.Started():
		return 3
	case in.Unready, in.Cause == app.CauseClosedPort, in.Cause == app.CauseStarting:
		return 2
	case in.Crashes > 0 || in.Reason != "":
		return 1
	}

	return 0
}

// history lists the events of the app, the instance and the instance's cells.
func (ac appContext) history() []Step {
	a := ac.status.App
	steps := []Step{{Time: a.CreatedAt, Text: ac.desiredState()}}
	if a.CreatedAt.IsZero() {
		steps = nil
	}

	cells := map[string]bool{} // where the instance has been placed
	lastCrash := -1
	for _, e := range ac.Events {
		if e.At.Before(a.CreatedAt.Add(-clockSlack)) || (e.App != a.Name && !cells[e.Cell]) || (e.App != "" && e.App != a.Name) {
			continue
		}

		step, ok := ac.stepOf(e)
		if !ok {
			continue
		}
		if e.Kind == app.EventInstancePlaced {
			cells[e.Cell] = true
		}
		if e.Kind == app.EventInstanceCrashed {
			lastCrash = len(steps)
			step.Output = ac.lastOutput(e.Index, e.GUID, e.At)
		}
		steps = append(steps, step)
	}

	for i := range steps {
		if i != lastCrash {
			steps[i].Output = nil // show only the output before the last crash
		}
	}

	if lastCrash < 0 && ac.instance.Crashes > 0 {
		steps = append(steps, Step{
			Time:    ac.instance.Since,
			Outcome: Bad,
			Text:    fmt.Sprintf("crashed %s: %s", times(ac.instance.Crashes), ac.instance.Reason),
			Output:  ac.lastOutput(ac.instance.Index, "", ac.Now),
		})
	}
	return steps
}

func times(n int) string { return plural(n, "time", "times") }

// desiredState describes what was requested, and by whom if that event is still in
// the journal.
func (ac appContext) desiredState() string {
	a := ac.status.App
	actor := ""
	for _, e := range ac.Events {
		if e.Kind == app.EventAppCreated && e.App == a.Name && !e.At.Before(a.CreatedAt.Add(-clockSlack)) {
			actor = e.Actor
		}
	}

	memory := "no memory limit"
	if a.MemoryMB > 0 {
		memory = fmt.Sprintf("%d MiB of memory each", a.MemoryMB)
	}
	wanted := fmt.Sprintf("%s of %s with %s", plural(a.Instances, "instance", "instances"), a.Image, memory)

	wasScaled := slices.ContainsFunc(ac.Events, func(e app.Event) bool { return e.Kind == app.EventAppScaled && e.App == a.Name })
	if a.Revision > 1 || wasScaled {
		return "created" + byActor(actor) + "; it now asks for " + wanted
	}
	return "requested " + wanted + byActor(actor)
}

// stepOf turns an event into a step; ok is false if it is about something else.
func (ac appContext) stepOf(e app.Event) (Step, bool) {
	s := Step{Time: e.At, Outcome: outcomeOf(e.Kind)}
	mine := e.Index == ac.instance.Index && e.Index >= 0
	name := fmt.Sprintf("instance %d", e.Index)
	switch e.Kind {
	case app.EventAppWarning, app.EventVolumeBackupFailed:
		s.Outcome = Bad
		s.Text = e.Message
		return s, true
	case app.EventAppCreated:
		return s, false // desiredState covers it
	case app.EventAppUpdated, app.EventAppScaled, app.EventAppStopped, app.EventAppStarted, app.EventAppRemoved:
		s.Text = verb(e.Kind) + ": " + e.Message + byActor(e.Actor)
		return s, true
	case app.EventRolloutStarted, app.EventRolloutPaused, app.EventRolloutPromoted, app.EventRolloutDone, app.EventRolloutFailed:
		s.Text = "rollout " + verb(e.Kind) + ": " + e.Message + byActor(e.Actor)
		return s, true
	case app.EventCellSuspect, app.EventCellSlow, app.EventCellFlapping, app.EventCellDead, app.EventCellBack,
		app.EventCellDraining, app.EventCellUndrained, app.EventCellRevoked:
		s.Text = "cell " + e.Cell + ": " + e.Message + byActor(e.Actor)
		return s, true
	case app.EventInstanceRefused:
		s.Text = name + " can't be placed: " + e.Message
		return s, mine || e.Count > 1
	case app.EventInstancePlaced:
		s.Text = name + " placed on " + e.Cell + ": " + e.Message
	case app.EventInstanceCrashed:
		s.Text = name + " crashed: " + e.Message
	case app.EventInstanceKilled:
		s.Text = name + " had to be killed: " + e.Message
	case app.EventInstanceCompleted:
		s.Text = name + " ended: " + e.Message
	case app.EventInstanceRestarted:
		s.Text = name + ": " + e.Message + byActor(e.Actor)
	case app.EventInstanceDropped:
		s.Text = name + " removed from " + e.Cell + ": " + e.Message
	case app.EventInstanceCut:
		s.Text = name + ": " + e.Message
		return s, true
	default:
		s.Text = name + ": " + e.Message
	}

	return s, mine
}

// verb returns the part of an event kind after the dot: "crashed" of
// "instance.crashed".
func verb(kind string) string {
	for i := range kind {
		if kind[i] == '.' {
			return kind[i+1:]
		}
	}
	return kind
}

func outcomeOf(kind string) Outcome {
	switch kind {
	case app.EventInstanceCrashed, app.EventInstanceKilled, app.EventInstanceCut, app.EventInstanceRefused, app.EventInstanceUnready,
		app.EventInstanceUnreachable, app.EventRolloutFailed, app.EventCellDead, app.EventCellSuspect, app.EventCellRevoked,
		app.EventCellSlow, app.EventCellFlapping,
		app.EventTaskFailed, app.EventTaskKilled, app.EventTaskRefused:
		return Bad
	case app.EventInstanceRunning, app.EventInstanceReady, app.EventRolloutDone,
		app.EventCellBack, app.EventCellJoined, app.EventTaskSucceeded:
		return Good
	}

	return ""
}

// currentStatus describes the rollout, the app and the instance as they are now.
func (ac appContext) currentStatus() []string {
	a := ac.status.App
	lines := []string{}
	if r := a.Rollout; r != nil && (r.State == app.RolloutRunning || r.State == app.RolloutPaused) {
		changed := 0
		for _, in := range ac.status.Instances {
			if in.Revision == r.To && in.Started() {
				changed++
			}
		}
		lines = append(lines, fmt.Sprintf("rolling out revision %[2]d in place of %[1]d (%[3]s): %[4]d of %[5]d instances updated",
			r.From, r.To, cmp.Or(r.Strategy, app.Rolling), changed, a.DesiredInstances()))
	}

	lines = append(lines, fmt.Sprintf("%d of %d instances are running", running(ac.status), a.DesiredInstances()))
	if ac.instance.Index >= 0 {
		lines = append(lines, ac.instanceStatus())
	}
	if ac.instance.Listeners != nil {
		lines = append(lines, listenersText(ac.instance))
	}
	if problem := ac.volumeProblem(); problem != "" {
		lines = append(lines, problem)
	}

	for _, c := range ac.Cells {
		if !slices.ContainsFunc(ac.status.Instances, func(in app.Instance) bool { return in.Cell == c.ID }) {
			continue
		}
		if c.IsDisconnected() {
			lines = append(lines, fmt.Sprintf("cell %s is disconnected: the state of its instances may be out of date", c.ID))
		}
		if c.Slow() {
			lines = append(lines, fmt.Sprintf("cell %s is slow: its instances keep their routes and connections, and it has %s left to respond",
				c.ID, timeUntil(c.SlowUntil, ac.Now)))
		}
	}

	for _, in := range ac.status.Instances {
		if in.WaitsForRequests() {
			lines = append(lines, fmt.Sprintf("instance %d on %s gets no new requests, and stops when %s ended, in %s at the latest",
				in.Index, in.Cell, haveText(in.OpenRequests), timeUntil(in.DrainUntil, ac.Now)))
		}
	}

	if others := ac.countSimilar(); others > 0 {
		lines = append(lines, fmt.Sprintf("%s in the same state", plural(others, "more instance is", "more instances are")))
	}
	return lines
}

func haveText(open app.OpenRequests) string {
	if open.Total() == 1 {
		return open.String() + " has"
	}
	return open.String() + " have"
}

func (ac appContext) instanceStatus() string {
	in := ac.instance
	text := fmt.Sprintf("instance %d is %s", in.Index, in.State.Text())
	if in.Asleep() {
		text = fmt.Sprintf("instance %d is %s", in.Index, in.StateText())
		in.Since = in.Sleep.Since
	}
	if in.AwaitsReadiness() {
		text += " but not ready"
	}
	if in.Cell != "" {
		text += " on " + in.Cell
	}
	if !in.Since.IsZero() && (in.State != app.Unclaimed || in.Reason != "") {
		text += " for " + formatAge(ac.Now.Sub(in.Since))
	}
	if in.Crashes > 0 {
		text += ", after " + plural(in.Crashes, "crash", "crashes")
	}
	if in.State == app.Crashed && in.RetryAt.After(ac.Now) {
		text += "; it restarts in " + timeUntil(in.RetryAt, ac.Now)
	}
	return text
}

// running counts the instances that serve requests or have completed, one per index.
func running(st app.Status) int {
	up := map[int]bool{}
	for _, in := range st.Instances {
		if (in.Ready() || in.Succeeded()) && in.CountsFor(st.App) {
			up[in.Index] = true
		}
	}
	return len(up)
}

// countSimilar counts the other instances with the same trouble.
func (ac appContext) countSimilar() int {
	if severity(ac.instance, ac.Now) < 2 {
		return 0
	}
	same := slices.DeleteFunc(slices.Clone(ac.status.Instances), func(in app.Instance) bool {
		return in.Index == ac.instance.Index || in.State != ac.instance.State || in.Unready != ac.instance.Unready || in.Stopping || in.Stray
	})
	return len(same)
}
