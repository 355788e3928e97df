package app

import (
	"cmp"
	"fmt"
	"time"

	"lattice/app/human"
)

// Limits of Scale.SleepAfter, unless it is 0.
const (
	MinSleepAfter = time.Second
	MaxSleepAfter = 30 * 24 * time.Hour
)

// MaxSleepPaths limits Routing.SleepPaths, which routers compare with each request.
const MaxSleepPaths = 16

// A SleepMode says what happens to an idle app. Empty: what its project says, or else SleepFreeze.
type SleepMode string

// Sleep modes.
const (
	SleepFreeze SleepMode = "freeze" // its processes are frozen, and later moved to swap if the cell has some
	SleepStop   SleepMode = "stop"   // its container is stopped, and started again at the same address
	SleepNever  SleepMode = "never"  // it stays awake, whatever its project says
)

// A SleepPolicy is when and how an app sleeps, with its project's settings applied. The zero value means never.
type SleepPolicy struct {
	After Duration `json:"after"`          // without use from outside of its group
	Stop  bool     `json:"stop,omitempty"` // SleepStop, and not SleepFreeze
}

// SleepPolicy returns when and how a sleeps. p is its project. An app in its cell's network never does, because its
// connections can't be told from others, and nor does the container of 'compose run'.
func (a *App) SleepPolicy(p Project) SleepPolicy {
	after, mode := cmp.Or(a.SleepAfter, p.SleepAfter), cmp.Or(a.SleepMode, p.SleepMode)
	if after == 0 || mode == SleepNever || a.HostNetwork || a.Origin.OneOff {
		return SleepPolicy{}
	}
	return SleepPolicy{After: after, Stop: mode == SleepStop}
}

// SleepGroup returns a key that apps have in common if they sleep and wake together, as a project's sleeping apps
// do. In the default project, each app is on its own.
func SleepGroup(name string) string {
	if project := ProjectOf(name); project != DefaultProject {
		return "." + project
	}
	return name
}

// A SleepOrder tells a cell when an instance may sleep. The cell judges the instances of the group that it runs itself.
type SleepOrder struct {
	SleepPolicy
	Group []string `json:"group"` // unique names of the apps that sleep together, in order, including this one

	Elsewhere Elsewhere `json:"elsewhere,omitempty"`
	Busy      string    `json:"busy,omitempty"` // with ElsewhereBusy: APP/INDEX of an instance that isn't idle
}

// Elsewhere is the state of a group's instances on other cells. Empty: there are none.
type Elsewhere string

// Values of Elsewhere.
const (
	ElsewhereIdle    Elsewhere = "idle"    // all are idle or asleep
	ElsewhereBusy    Elsewhere = "busy"    // one keeps the group awake
	ElsewhereUnknown Elsewhere = "unknown" // a cell hasn't reported: what sleeps goes on sleeping, and the rest stays awake
)

// A SleepState is how far an instance is from sleeping.
type SleepState string

// Sleep states.
const (
	SleepAwake  SleepState = "awake" // it is starting or in use, or was used less than SleepPolicy.After ago
	SleepIdle   SleepState = "idle"  // it would sleep, but something else keeps it awake
	SleepAsleep SleepState = "asleep"
)

// A SleepStatus is what a cell reports about an instance with a SleepOrder. A sleeping instance is Running, and keeps its
// address and its routes. Reports share the value, so it's replaced and never changed.
type SleepStatus struct {
	SleepPolicy            // in effect on the cell; while it sleeps, Stop says whether it really was stopped
	State       SleepState `json:"state"`
	Since       time.Time  `json:"since,omitzero"` // when it last fell asleep or woke; zero: it has never slept

	// WokenBy and UsedBy are nouns such as "a request through a router" or "a connection from api.shop".
	WokenBy string    `json:"woken_by,omitempty"` // what ended its last sleep
	UsedBy  string    `json:"used_by,omitempty"`  // its last use; empty: none since it was started, or since Lattice was
	UsedAt  time.Time `json:"used_at,omitzero"`   // the time from which After counts; may be as old as the last report

	// KeptAwakeBy is set while it's SleepIdle, or something is open. It is a clause such as "web.shop/0 is in use" or
	// "a session is open".
	KeptAwakeBy string `json:"kept_awake_by,omitempty"`

	Swapped    bool  `json:"swapped,omitempty"`     // it is asleep, and its memory was moved to swap
	AwakeBytes int64 `json:"awake_bytes,omitempty"` // the largest Instance.MemoryBytes with which it has fallen asleep
}

// StopsWhenIdle reports whether the instance may be stopped, so that its cell answers no connection until it has started
// again. That doesn't change when it falls asleep or wakes.
func (in *Instance) StopsWhenIdle() bool { return in.Sleep != nil && in.Sleep.Stop }

// sleep checks the settings of an app or a project.
func (p *problems) sleep(after Duration, mode SleepMode) {
	if d := time.Duration(after); d != 0 && (d < MinSleepAfter || d > MaxSleepAfter) {
		p.add("can't sleep after %s: use a duration from %s to %dh, such as 10m, or 0 to turn it off",
			after, MinSleepAfter, MaxSleepAfter/time.Hour)
	}
	switch mode {
	case "", SleepFreeze, SleepStop, SleepNever:
	default:
		p.add("unknown sleep mode %s: use freeze, stop or never", quote(string(mode)))
	}
}

func (p *problems) sleepPaths(paths []string) {
	if len(paths) > MaxSleepPaths {
		p.add("too many sleep paths: %d (maximum %d)", len(paths), MaxSleepPaths)
		return
	}
	for _, path := range paths {
		p.path("a sleep path", path, " #?")
	}
}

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
		return fmt.Sprintf("asleep for %s, %s", human.Age(now.Sub(s.Since)), s.Depth())
	case s != nil && s.WokenBy != "":
		return fmt.Sprintf("woken %s ago by %s", human.Age(now.Sub(s.Since)), s.WokenBy)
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
