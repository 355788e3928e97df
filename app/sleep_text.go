package app

import (
	"fmt"
	"time"
)

// String returns a phrase such as "after 10m (freeze)", or "never".
func (p SleepPolicy) String() string {
	switch {
	case p.After == 0:
		return string(SleepNever)
	case p.Stop:
		return fmt.Sprintf("after %s (%s)", p.After, SleepStop)
	}
	return fmt.Sprintf("after %s (%s)", p.After, SleepFreeze)
}

// Depth says how an instance sleeps: "frozen", "in swap" or "stopped". It is empty if s is nil, or the instance is awake.
func (s *SleepStatus) Depth() string {
	switch {
	case s == nil || s.State != SleepAsleep:
		return ""
	case s.Stop:
		return "stopped"
	case s.Swapped:
		return "in swap"
	}
	return "frozen"
}

// SleepText says how the instance sleeps and since when, or what has woken it. It is empty if it has never slept.
func (in Instance) SleepText(now time.Time) string {
	switch s := in.Sleep; {
	case in.Asleep():
		return fmt.Sprintf("asleep for %s, %s", AgeText(now.Sub(s.Since)), s.Depth())
	case s != nil && s.WokenBy != "":
		return fmt.Sprintf("woken %s ago by %s", AgeText(now.Sub(s.Since)), s.WokenBy)
	}
	return ""
}

// SleepingCount returns how many of the desired instances sleep. RunningCount includes them.
func (s Status) SleepingCount() int {
	asleep := map[int]bool{}
	for _, in := range s.Instances {
		if in.Asleep() && in.IsDesired(s.App) {
			asleep[in.Index] = true
		}
	}
	return len(asleep)
}

// liveSleepAfter returns the app's setting, or else the one that its instances have from its project.
func liveSleepAfter(s Status) []string {
	if s.App.SleepAfter != 0 {
		return []string{s.App.SleepAfter.String()}
	}
	for _, in := range s.Instances {
		if in.Sleep != nil && in.Sleep.After != 0 {
			return []string{in.Sleep.After.String() + ", as its project says"}
		}
	}
	return nil
}
