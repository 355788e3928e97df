package alertrules

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/diagnose/explain"
)

// checkServing adds the apps that run, but fail their visitors or their hooks. It must follow checkApps, since an outage that has
// its own alert needs no second one.
func (d *detector) checkServing() {
	isDown := map[string]bool{}
	for _, c := range d.found {
		if c.Rule == app.AlertAppDown || c.Rule == app.AlertCrashLoop {
			isDown[c.Subject] = true
		}
	}

	for _, st := range d.Apps {
		if st.App.Origin.OneOff || st.App.DesiredInstances() == 0 {
			continue
		}

		// Closed ports and failed requests share an ID, because the one causes the other. The most urgent condition wins.
		all := slices.Concat(d.closedPorts(st), d.failedRequests(st, isDown), d.recurringFailures(st), failedSnapshotHook(st))
		slices.SortStableFunc(all, byUrgency)
		for _, c := range all {
			c.Doubtful = c.Doubtful || isDown[c.Subject] || d.machineOf(st) != nil
			d.add(c)
		}
		d.checkMemoryGrowth(st)
	}
}

// checkMemoryGrowth adds an app that has made its cell run out of memory. Other apps suffer from that, so it's an alert even if this
// app is down.
func (d *detector) checkMemoryGrowth(st app.Status) {
	name := st.App.Name
	for _, in := range st.Instances {
		if !in.CountsFor(st.App) || !in.MemoryGrowth.IsRecent(d.Now) {
			continue
		}

		c := about("growth", name, app.AlertOutOfMemory, fmt.Sprintf("%s has used up the memory of cell %s", name, in.Cell))
		c.Cause = fmt.Sprintf("%s %s; no other app there had grown as much", in.Name(), in.MemoryGrowth)
		if st.App.Instances > 1 {
			c.Cause += " as this app's instances together"
		}
		c.Command = program + " explain " + name
		c.Advice = "This shows how to give it a memory limit that protects the other apps."
		if st.App.MemoryMB > 0 && in.Revision == st.App.Revision {
			c.Advice = "It has stayed within its limit, so give the cell's other apps limits, too, or add a cell."
		}
		c.Since = in.MemoryGrowth.At
		c.Hold = briefHold // the cell may still find an instance that has grown more
		d.add(c)
		return
	}
}

func byUrgency(a, b Condition) int {
	rank := func(c Condition) int {
		switch {
		case c.Doubtful:
			return 2
		case c.Hold == stuckHold:
			return 1
		}
		return 0
	}
	return rank(a) - rank(b)
}

// closedPorts returns a condition for each instance that has stopped listening, or has never opened any published port. A single
// port that was never open is no reason, because many Compose files publish more ports than they use.
func (d *detector) closedPorts(st app.Status) (all []Condition) {
	name := st.App.Name
	for _, in := range st.Instances {
		if !in.CountsFor(st.App) || !in.Up() || (len(in.ClosedPorts) == 0 && in.Listeners != nil) {
			continue
		}

		c := about("serving", name, app.AlertClosedPort, name+" doesn't accept connections")
		lost := slices.IndexFunc(in.ClosedPorts, app.ClosedPort.WasOpen)
		switch {
		case len(in.Listeners) == app.MaxListeners: // the port may only be missing from the list
			continue
		case lost >= 0:
			c.Summary = fmt.Sprintf("%s has stopped listening on port %d", name, in.ClosedPorts[lost].Port)
			c.Since = in.ClosedPorts[lost].Since
		case in.Ready() && in.ClosesPublishedPorts(st.App):
			c.Since = in.Since
			c.Hold = stuckHold
		case in.Listeners == nil && !in.Asleep() && d.isOpen(c.ID): // the cell hasn't looked yet
			c.Doubtful = true
		default:
			continue
		}
		all = append(all, c.explainedBy(explain.App(d.facts, st, in.Index)))
	}

	return all
}

// failedRequests returns at most one condition. isDown has the apps that are down, by name.
func (d *detector) failedRequests(st app.Status, isDown map[string]bool) []Condition {
	facts := d.facts
	facts.Apps = d.Apps
	facts.Requests = d.Requests

	streak := facts.ErrorStreak(st)
	justRestarted := d.Now.Sub(streak.Restarted) < longHold
	isRepaired := streak.Last.Before(streak.Restarted) && !justRestarted
	if streak.Failed == 0 || isRepaired || !slices.ContainsFunc(st.Instances, app.Instance.Ready) {
		return nil
	}

	name := st.App.Name
	c := about("serving", name, app.AlertRequests, "requests to "+name+" are failing").explainedBy(explain.App(facts, st, explain.AnyInstance))
	c.Since = streak.First
	c.Hold = 0

	// An app needs a moment to reconnect to a database that is back. A sibling that was down long before is no excuse.
	isReconnecting := streak.Last.Sub(streak.Restarted) < usualHold
	isConsequence := slices.ContainsFunc(facts.Siblings(st.App), func(other app.Status) bool {
		return isDown[other.App.Name] && !d.wasOpenAt("app/"+other.App.Name, streak.First.Add(-explain.ErrorWindow))
	})
	c.Doubtful = streak.Easing || streak.Last.Sub(streak.First) < longHold || isReconnecting || isConsequence
	return []Condition{c}
}

// wasOpenAt reports whether an open alert had already begun at a given time.
func (d *detector) wasOpenAt(id string, at time.Time) bool {
	return slices.ContainsFunc(d.Open, func(a app.Alert) bool { return a.ID == id && a.Since.Before(at) })
}

// recurringFailures returns at most one condition. It lasts for an hour, so it has its own ID, or it would hide an outage.
func (d *detector) recurringFailures(st app.Status) []Condition {
	name := st.App.Name
	for _, in := range st.Instances {
		f := in.RecentFailures
		if !in.CountsFor(st.App) || in.State == app.Completed || !f.Recur(d.Now) {
			continue
		}

		c := about("failures", name, app.AlertCrashLoop, name+" keeps crashing")
		if f.LacksMemory() {
			c = about("failures", name, app.AlertOutOfMemory, name+" keeps running out of memory")
		}
		c.Since = f.First
		c.Hold = 0
		return []Condition{c.explainedBy(explain.App(d.facts, st, in.Index))}
	}

	return nil
}

// failedSnapshotHook returns at most one condition.
func failedSnapshotHook(st app.Status) []Condition {
	i := slices.IndexFunc(st.Instances, func(in app.Instance) bool { return in.SnapshotHookFailed && in.CountsFor(st.App) })
	if i < 0 {
		return nil
	}

	name := st.App.Name
	c := about("snapshot-hook", name, app.AlertBackup, "snapshots and backups of "+name+" may lack its latest data")
	c.Cause = "the pre_snapshot hook of " + st.Instances[i].Name() + " failed"
	c.Command = program + " logs " + name
	c.Advice = "This shows why. The alert ends when the hook succeeds before the next snapshot or backup."
	c.Hold = 0
	return []Condition{c}
}
