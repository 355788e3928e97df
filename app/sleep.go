package app

import (
	"cmp"
	"fmt"
	"time"

	"lattice/app/human"
)

// Limits for a nonzero Scale.SleepAfter.
const (
	MinSleepAfter = time.Second
	MaxSleepAfter = 30 * 24 * time.Hour
)

// MaxSleepPaths limits Routing.SleepPaths, which routers compare with each request.
const MaxSleepPaths = 16

// A SleepMode says how an idle app sleeps. The empty value selects the project's mode, or else SleepFreeze.
type SleepMode string

// Sleep modes.
const (
	SleepFreeze SleepMode = "freeze" // the processes are frozen, and later moved to swap if the cell has swap
	SleepStop   SleepMode = "stop"   // the container is stopped, and started again at the same address
	SleepNever  SleepMode = "never"  // the app stays awake, regardless of the project's settings
)

// A SleepPolicy says when and how an app sleeps, with the project's settings applied. The zero value means never.
type SleepPolicy struct {
	After Duration `json:"after"`          // the time without use from outside the group before sleeping
	Stop  bool     `json:"stop,omitempty"` // SleepStop, and not SleepFreeze
}

// SleepPolicy returns when and how a sleeps, given a's project p. Containers of 'compose run' never sleep. Nor do apps
// in the cell's network, whose connections can't be told from other traffic. In a fork, only the project's settings count.
func (a *App) SleepPolicy(p Project) SleepPolicy {
	after := cmp.Or(a.SleepAfter, p.SleepAfter)
	mode := cmp.Or(a.SleepMode, p.SleepMode)
	if p.Fork != nil {
		after, mode = p.SleepAfter, cmp.Or(p.SleepMode, SleepStop) // in swap, a small fork keeps a third of its memory
	}

	if after == 0 || mode == SleepNever || a.HostNetwork || a.Origin.OneOff {
		return SleepPolicy{}
	}
	return SleepPolicy{After: after, Stop: mode == SleepStop}
}

// SleepGroup returns a key that is shared by apps that sleep and wake together, as a project's sleeping apps do. In the
// default project, each app is a separate group.
func SleepGroup(name string) string {
	if project := ProjectOf(name); project != DefaultProject {
		return "." + project
	}
	return name
}

// A SleepOrder tells a cell when an instance may sleep. The cell itself decides whether the group's local instances are
// idle.
type SleepOrder struct {
	SleepPolicy
	Group []string `json:"group"` // the sorted unique names of the apps that sleep together, including this app

	Elsewhere Elsewhere `json:"elsewhere,omitempty"`
	Busy      string    `json:"busy,omitempty"` // with ElsewhereBusy: APP/INDEX of an instance that isn't idle
}

// Elsewhere is the state of a group's instances on other cells, or empty if there are no such instances.
type Elsewhere string

// Values of Elsewhere.
const (
	ElsewhereIdle    Elsewhere = "idle"    // all are idle or asleep
	ElsewhereBusy    Elsewhere = "busy"    // an instance keeps the group awake
	ElsewhereUnknown Elsewhere = "unknown" // a cell hasn't reported: sleeping instances stay asleep, and the rest stay awake
)

// A SleepState is how far an instance is from sleeping.
type SleepState string

// Sleep states.
const (
	SleepAwake  SleepState = "awake" // starting, in use, or used less than SleepPolicy.After ago
	SleepIdle   SleepState = "idle"  // ready to sleep, but kept awake by something else
	SleepAsleep SleepState = "asleep"
)

// A SleepStatus is a cell's report about an instance with a SleepOrder. A sleeping instance is Running, with the same
// address and routes. Reports share the value, which must be replaced rather than modified.
type SleepStatus struct {
	SleepPolicy            // in effect on the cell; during sleep, Stop says whether the container really was stopped
	State       SleepState `json:"state"`
	Since       time.Time  `json:"since,omitzero"` // when the instance last fell asleep or woke; zero before the first sleep

	// WokenBy and UsedBy are nouns such as "a request through a router" or "a connection from api.shop".
	WokenBy string    `json:"woken_by,omitempty"` // the cause of the last wake-up
	UsedBy  string    `json:"used_by,omitempty"`  // the last use; empty if unused since the instance or Lattice started
	UsedAt  time.Time `json:"used_at,omitzero"`   // the time from which After counts; may be as old as the last report

	// KeptAwakeBy is a clause such as "web.shop/0 is in use" or "a session is open", set while the state is SleepIdle
	// or something is open.
	KeptAwakeBy string `json:"kept_awake_by,omitempty"`

	Swapped    bool  `json:"swapped,omitempty"`     // the sleeping instance's memory was moved to swap
	AwakeBytes int64 `json:"awake_bytes,omitempty"` // the largest Instance.MemoryBytes measured when falling asleep
}

// Parts of SleepStatus.UsedBy. Cells of other versions report them too, so they must not change.
const (
	UseThroughRouter = "a request or connection through a router"
	UseBySession     = "a session"
	UseStillOpen     = " that is still open" // may follow any connection
)

// WasUsedThroughRouter reports whether the instance's last use came through a router.
func (s SleepStatus) WasUsedThroughRouter() bool {
	return s.UsedBy == UseThroughRouter || s.UsedBy == UseThroughRouter+UseStillOpen
}

// WasUsedByAPerson reports whether the instance's last use was a visit or a session, rather than the work of another container.
func (s SleepStatus) WasUsedByAPerson() bool {
	return s.WasUsedThroughRouter() || s.UsedBy == UseBySession
}

// StopsWhenIdle reports whether the instance may be stopped for sleep, in which case the cell answers no connection
// until the instance has restarted. The result is the same whether the instance is asleep or awake.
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

// Depth says how an instance sleeps: "frozen", "in swap" or "stopped". The result is empty if s is nil or the instance
// is awake.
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

// SleepText says how and for how long the instance has been sleeping, or why the instance woke. The result is empty
// before the first sleep.
func (in Instance) SleepText(now time.Time) string {
	switch s := in.Sleep; {
	case in.Asleep():
		return fmt.Sprintf("asleep for %s, %s", human.Age(now.Sub(s.Since)), s.Depth())
	case s != nil && s.WokenBy != "":
		return fmt.Sprintf("woken %s ago by %s", human.Age(now.Sub(s.Since)), s.WokenBy)
	}
	return ""
}

// SleepingCount returns how many of the desired instances are asleep. RunningCount includes these instances.
func (s Status) SleepingCount() int {
	asleep := map[int]bool{}
	for _, in := range s.Instances {
		if in.Asleep() && in.IsDesired(s.App) {
			asleep[in.Index] = true
		}
	}
	return len(asleep)
}
