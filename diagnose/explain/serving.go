package explain

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// ErrorWindow is how long failed requests count if too few others follow to show that the app has recovered.
const ErrorWindow = 15 * time.Minute

const (
	minErrorPercent  = 10 // of an interval's requests, for the interval to be a bad one
	minErrors        = 3  // in a streak
	recoveryRequests = 10 // in consecutive good intervals, to end a streak
)

// An ErrorStreak is a period in which many of an app's requests have failed. The zero value means that there is none.
type ErrorStreak struct {
	Total, Failed int       // requests
	First, Last   time.Time // the starts of the first and last bad intervals

	// Easing means that the trouble may be over, because the latest requests have succeeded, or none has failed since Restarted.
	Easing bool

	// Restarted is when the app, or another app of its project, last came up.
	Restarted time.Time
}

// ErrorStreak returns the streak of failed requests that an app is in. Successful requests end a streak sooner than time does,
// so that a site with few visitors doesn't seem to recover between two visits.
func (f Input) ErrorStreak(st app.Status) (s ErrorStreak) {
	good := 0
	later := f.Now
	for _, c := range slices.Backward(f.Requests[st.App.Name]) {
		if good >= recoveryRequests || later.Sub(c.Start) > ErrorWindow {
			break
		}
		if c.Failed == 0 || c.Failed*100 < c.Total*minErrorPercent {
			good += c.Total
			continue
		}

		if s.Last.IsZero() {
			s.Last = c.Start
			s.Easing = good > 0
		}
		s.First = c.Start
		s.Total += good + c.Total
		s.Failed += c.Failed
		later = c.Start
		good = 0
	}
	if s.Failed < minErrors {
		return ErrorStreak{}
	}

	for _, other := range append(f.Siblings(st.App), st) {
		if since := readySince(other, f.Now); since.After(s.Restarted) {
			s.Restarted = since
		}
	}
	s.Easing = s.Easing || s.Last.Before(s.Restarted)
	return s
}

// FailingApps returns the apps that answer most of their requests with errors, by project.
func (f Input) FailingApps() map[string][]string {
	all := map[string][]string{}
	for _, st := range f.Apps {
		if s := f.ErrorStreak(st); 2*s.Failed > s.Total && !s.Easing {
			project := app.ProjectOf(st.App.Name)
			all[project] = append(all[project], st.App.Name)
		}
	}
	return all
}

// readySince returns when the oldest ready instance of an app started, or zero if none is ready. Instances that restart all
// the time are left out, since their starts repair nothing and would hide errors forever.
func readySince(st app.Status, now time.Time) (since time.Time) {
	for _, in := range st.Instances {
		restartsOften := in.Cause == app.CauseCompleted || in.KeepsCrashing(now) || in.RecentFailures.Recur(now)
		if in.Ready() && !restartsOften && (since.IsZero() || in.Since.Before(since)) {
			since = in.Since
		}
	}
	return since
}

// Siblings returns the other apps of a's project, any of which a may need. The apps of the default project are unrelated.
func (f Input) Siblings(a app.App) (all []app.Status) {
	project := app.ProjectOf(a.Name)
	if project == app.DefaultProject && !a.Compose {
		return nil
	}

	for _, st := range f.Apps {
		if st.App.Name != a.Name && app.ProjectOf(st.App.Name) == project && !st.App.Origin.OneOff {
			all = append(all, st)
		}
	}
	return all
}

// withServing adds what can be wrong with an app although its instances run: failing requests, a missing dependency, and
// failures that keep returning.
func (ac appContext) withServing(e Explanation) Explanation {
	a := ac.status.App
	in := ac.instance
	if !in.Ready() || a.DesiredInstances() == 0 {
		return e
	}

	add := func(problem string, next ...Suggestion) {
		if e.Healthy {
			e.Healthy = false
			e.Summary = a.Name + " is running, but " + problem
		} else {
			e.Summary += "; " + problem
		}
		for _, s := range next {
			if !slices.ContainsFunc(e.Suggestions, func(have Suggestion) bool { return have.Effect == s.Effect }) {
				e.Suggestions = append(e.Suggestions, s)
			}
		}
	}

	logs := Suggestion{ac.command("logs %s -n 200 --no-follow", a.Name), "shows its output"}
	streak := ac.ErrorStreak(ac.status)
	isFailing := streak.Failed > 0 && !streak.Easing
	if isFailing {
		add(fmt.Sprintf("%d of its %d requests in the last %s failed with a status of 500 or above",
			streak.Failed, streak.Total, formatAge(ac.Now.Sub(streak.First))), logs)
	}

	for _, other := range ac.Siblings(a) {
		switch state, next := ac.outageOf(other); {
		case state == "", other.App.Stopped && awaitsCompletion(a, other.App): // a migration that has gone back
		case needs(a, other.App):
			add(fmt.Sprintf("%s, which it depends on, is %s", other.App.Name, state), next)
		case isFailing:
			add(fmt.Sprintf("%s, which it may need, is %s", other.App.Name, state), next)
		case a.Compose:
			e.Status = append(e.Status, fmt.Sprintf("%s, in the same project, is %s", other.App.Name, state))
		}
	}

	if in.MemoryGrowth.IsRecent(ac.Now) {
		add(fmt.Sprintf("instance %d %s", in.Index, in.MemoryGrowth), ac.suggestLowerMemory(), logs)
	}
	if f := in.RecentFailures; f.Recur(ac.Now) && !in.KeepsCrashing(ac.Now) {
		next := []Suggestion{logs}
		if f.LacksMemory() && a.MemoryMB > 0 {
			next = []Suggestion{ac.suggestMemory(), logs}
		}
		add(fmt.Sprintf("instance %d %s", in.Index, f), next...)
	}
	return e
}

// needs reports whether a's Compose file says that another service has to run.
func needs(a, other app.App) bool {
	return slices.ContainsFunc(a.Origin.DependsOn, func(d app.ComposeDependency) bool {
		return d.Service == other.ServiceName() && !d.Optional && !d.AwaitsCompletion()
	})
}

func awaitsCompletion(a, other app.App) bool {
	return slices.ContainsFunc(a.Origin.DependsOn, func(d app.ComposeDependency) bool {
		return d.Service == other.ServiceName() && d.AwaitsCompletion()
	})
}

// outageOf returns a word for why an app can't serve others, and what helps. The word is empty if the app runs or has completed.
func (f Input) outageOf(st app.Status) (string, Suggestion) {
	name := st.App.Name
	switch {
	case st.App.Maintenance() != "" && !st.App.Stopped:
		return st.App.Maintenance().Passive(), f.suggestOperations()
	case slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Succeeded() || (in.Ready() && !in.Paused) }):
		return "", Suggestion{}
	case st.App.Stopped:
		return "stopped", Suggestion{f.command("start %s", name), "starts " + name + " again"}
	}
	return "unavailable", Suggestion{f.command("explain %s", name), "explains the state of " + name}
}

func (f Input) suggestOperations() Suggestion {
	return Suggestion{f.command("operations"), "shows the progress"}
}
