package explain

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// withSleep adds whether the app sleeps, and the reasons for waking or staying awake.
func (ac appContext) withSleep(e Explanation) Explanation {
	a := ac.status.App
	s := ac.instance.Sleep
	switch {
	case s != nil:
	case ac.Project.Fork != nil, a.SleepAfter == 0 && ac.Project.SleepAfter == 0:
		return e
	case a.HostNetwork:
		e.Status = append(e.Status, "it never sleeps, because it's in the network of its cell, where its connections can't be identified")
		return e
	case a.SleepMode == app.SleepNever:
		e.Status = append(e.Status, "it never sleeps, because its sleep mode is never")
		return e
	default:
		return e
	}

	if e.Healthy && ac.status.SleepingCount() == a.DesiredInstances() && ac.instance.Asleep() {
		e.Summary += "; it is asleep, and the next request or connection wakes it"
	}
	e.Status = append(e.Status, ac.sleepStatus(s)...)
	if e.Healthy {
		e.Suggestions = append(e.Suggestions, ac.suggestSleep(s)...)
	}
	if frozen, stopped := ac.mixedSleepModes(); frozen != "" {
		e.Status = append(e.Status, fmt.Sprintf("warning: %s is frozen when it sleeps, but %s is stopped, which breaks the connections "+
			"that %[1]s keeps open to it", frozen, stopped))
		e.Suggestions = append(e.Suggestions,
			Suggestion{ac.command("update %s --sleep-mode stop", frozen), "makes it connect again when it wakes"})
	}
	return e
}

func (ac appContext) sleepStatus(s *app.SleepStatus) []string {
	ago := func(t time.Time) string { return formatAge(ac.Now.Sub(t)) + " ago" }
	lines := []string{fmt.Sprintf("it sleeps %s if nothing uses it", s.SleepPolicy)}
	if project := app.ProjectOf(ac.status.App.Name); project != app.DefaultProject {
		lines[0] = fmt.Sprintf("it sleeps %s if nothing uses the project %s", s.SleepPolicy, project)
	}
	if s.State == app.SleepAsleep {
		lines = append(lines, fmt.Sprintf("it fell asleep %s and is %s; its timers don't run", ago(s.Since), s.Depth()))
	} else if s.WokenBy != "" {
		lines = append(lines, fmt.Sprintf("it was woken %s by %s", ago(s.Since), s.WokenBy))
	}
	if s.UsedBy != "" {
		lines = append(lines, fmt.Sprintf("it was last used %s, by %s", ago(s.UsedAt), s.UsedBy))
	}

	switch {
	case s.State == app.SleepAsleep:
	case s.KeptAwakeBy != "":
		lines = append(lines, "it stays awake because "+s.KeptAwakeBy)
	case !s.UsedAt.IsZero():
		lines = append(lines, fmt.Sprintf("it becomes idle in %s unless it's used", timeUntil(s.UsedAt.Add(time.Duration(s.After)), ac.Now)))
	}
	return lines
}

// suggestSleep says how to find or remove the cause that keeps the instance awake.
func (ac appContext) suggestSleep(s *app.SleepStatus) []Suggestion {
	a := ac.status.App
	switch {
	case s.State == app.SleepIdle:
		for _, other := range ac.sleepGroup() {
			if other.App.Name != a.Name && slices.ContainsFunc(other.Instances, func(in app.Instance) bool { return in.KeepsGroupAwake() }) {
				return []Suggestion{{ac.command("explain %s", other.App.Name), "says what keeps that app awake, and this one with it"}}
			}
		}
	case s.State == app.SleepAwake && s.WasUsedThroughRouter() && len(ac.status.URLs) > 0 && len(a.SleepPaths) == 0:
		return []Suggestion{{ac.command("update %s --sleep-path /health", a.Name), // it would replace other paths
			"lets routers answer that path themselves, in case a monitor keeps it awake"}}
	}

	return nil
}

// sleepGroup returns the apps that sleep together with the app, including itself.
func (ac appContext) sleepGroup() []app.Status {
	return slices.DeleteFunc(slices.Clone(ac.Apps), func(st app.Status) bool {
		return app.SleepGroup(st.App.Name) != app.SleepGroup(ac.status.App.Name) || st.App.SleepPolicy(ac.Project).After == 0
	})
}

// mixedSleepModes returns an app of the group that is frozen and one that is stopped, or nothing if all sleep in the same way.
func (ac appContext) mixedSleepModes() (frozen, stopped string) {
	for _, st := range ac.sleepGroup() {
		name := &frozen
		if st.App.SleepPolicy(ac.Project).Stop {
			name = &stopped
		}
		if *name == "" || st.App.Name == ac.status.App.Name {
			*name = st.App.Name
		}
	}

	if frozen == "" || stopped == "" {
		return "", ""
	}
	return frozen, stopped
}
