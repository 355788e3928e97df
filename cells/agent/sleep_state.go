package agent

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/notify"
)

// unansweredPeer is how long after a packet from its group an instance wakes if the brain can no longer say whether the sender sleeps.
const unansweredPeer = 30 * time.Second

// A sleepRecord is the part of a record about the last sleep of the instance.
type sleepRecord struct {
	GUID    string `json:"guid,omitempty"`    // of the container that sleeps; empty: it has woken
	Stopped bool   `json:"stopped,omitempty"` // and not frozen; it lasts until the next process is ready for connections
	Swapped bool   `json:"swapped,omitempty"`

	Since      time.Time `json:"since,omitzero"` // when it fell asleep, or woke
	WokenBy    string    `json:"woken_by,omitempty"`
	AwakeBytes int64     `json:"awake_bytes,omitempty"`
	ExitCode   int       `json:"exit_code,omitempty"` // of the process that was stopped
}

// isAsleep reports whether the container is frozen or stopped because it was idle, or is about to be.
func (r *record) isAsleep() bool { return r.Sleep.GUID != "" && r.Sleep.GUID == r.GUID && !r.Over }

func (r *record) sleepsFrozen() bool  { return r.isAsleep() && !r.Sleep.Stopped }
func (r *record) sleepsStopped() bool { return r.isAsleep() && r.Sleep.Stopped }

// An activity is what the agent remembers about the use of an instance. Its times are monotonic.
type activity struct {
	usedAt   time.Time // zero: not since it fell asleep under an earlier process
	usedBy   string
	openAt   time.Time // usedAt when something was last found to be open
	sessions int
	peerAt   time.Time // of the last packet from its own group
	settled  time.Time // until then, such packets may be from instances that are falling asleep, too

	state       app.SleepState // the last decision; empty: awake
	keptAwakeBy string
	removed     bool // it sleeps, and its container is gone
	waking      bool // it was stopped, and is being started
}

// A sleepInput is everything that decides whether an instance sleeps.
type sleepInput struct {
	activity
	order     *app.SleepOrder // nil: it may not
	asleep    bool
	unready   bool
	paused    bool   // by a user, or for want of a lease
	busyHere  string // APP/INDEX of another instance of its group on this cell that isn't idle
	connected bool   // to a brain
}

// decide returns the state that the instance should be in, and what keeps it awake, if that isn't just its last use.
func (s sleepInput) decide(now time.Time) (state app.SleepState, keptAwakeBy string) {
	if s.order == nil {
		return app.SleepAwake, ""
	}
	unknown := s.order.Elsewhere == app.ElsewhereUnknown || s.order.Elsewhere == app.ElsewhereIdle && !s.connected
	switch {
	case s.sessions > 0:
		return app.SleepAwake, "a session is open"
	case s.unready:
		return app.SleepAwake, "it isn't ready"
	case now.Sub(s.usedAt) < time.Duration(s.order.After):
		return app.SleepAwake, ""
	case s.busyHere != "" || s.order.Elsewhere == app.ElsewhereBusy:
		return app.SleepIdle, cmp.Or(s.busyHere, s.order.Busy) + " isn't idle"
	case unknown && (!s.asleep || now.Sub(s.peerAt) < unansweredPeer):
		return app.SleepIdle, "the state of its project on other cells is unknown"
	case s.paused && !s.asleep:
		return app.SleepIdle, "it is paused"
	}
	return app.SleepAsleep, ""
}

// describeSleep returns app.Instance.Sleep. The caller must hold in.mu.
func (in *instance) describeSleep() *app.SleepStatus {
	r, a, order := &in.rec, &in.activity, in.rec.Assignment.Sleep
	if order == nil && !r.isAsleep() || in.status.State != app.Running || in.agent.cfg.Freezer == nil {
		return nil
	}
	s := &app.SleepStatus{
		State: cmp.Or(a.state, app.SleepAwake), Since: r.Sleep.Since, WokenBy: r.Sleep.WokenBy, AwakeBytes: r.Sleep.AwakeBytes,
		UsedBy: a.usedBy, UsedAt: a.usedAt.UTC().Truncate(time.Second), KeptAwakeBy: a.keptAwakeBy,
	}
	if order != nil {
		s.SleepPolicy = order.SleepPolicy
	}
	switch {
	case a.waking:
		s.State, s.KeptAwakeBy = app.SleepAwake, "it is starting"
	case r.isAsleep():
		s.State, s.Swapped, s.KeptAwakeBy = app.SleepAsleep, r.Sleep.Swapped, ""
	case s.State == app.SleepAwake && s.KeptAwakeBy == "" && !a.openAt.IsZero() && a.openAt.Equal(a.usedAt):
		s.KeptAwakeBy = "something is connected to it"
	}
	if r.isAsleep() {
		s.Stop = r.Sleep.Stopped
	}
	return s
}

// A sleepGroup has the instances on this cell whose apps have the same app.SleepGroup, whether they sleep or not.
type sleepGroup struct {
	changed notify.Broadcast // something that a sleepInput of one of them is made of

	mu      sync.Mutex  // guards members; lock nothing else meanwhile
	members []*instance // replaced, and never changed
}

// joinSleepGroup sets in.group. The caller must hold a.mu.
func (a *Agent) joinSleepGroup(in *instance) {
	key := app.SleepGroup(in.status.App)
	if in.group = a.sleepGroups[key]; in.group == nil {
		in.group = &sleepGroup{}
		a.sleepGroups[key] = in.group
	}
	in.group.mu.Lock()
	defer in.group.mu.Unlock()
	in.group.members = append(slices.Clip(in.group.members), in)
}

// leaveSleepGroup undoes joinSleepGroup. The caller must hold a.mu.
func (a *Agent) leaveSleepGroup(in *instance) {
	g := in.group
	defer g.changed.Notify()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members = slices.DeleteFunc(slices.Clone(g.members), func(o *instance) bool { return o == in }); len(g.members) == 0 {
		delete(a.sleepGroups, app.SleepGroup(in.status.App))
	}
}

// all returns the members. The caller must not change the slice.
func (g *sleepGroup) all() []*instance {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members
}

// others returns the status of the group's other instances that belong to the apps of an order.
func (in *instance) others(order *app.SleepOrder) (all []app.Instance) {
	for _, other := range in.group.all() {
		if other == in {
			continue
		}
		if v := other.snapshot(); slices.Contains(order.Group, v.App) && v.Task == nil && !v.Stray {
			all = append(all, v)
		}
	}
	return all
}

// setConnected records whether the agent follows a brain.
func (a *Agent) setConnected(connected bool) {
	if a.connected.Swap(connected) == connected {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, g := range a.sleepGroups {
		g.changed.Notify()
	}
}

// sleepInput returns what is known now.
func (in *instance) sleepInput() sleepInput {
	in.mu.Lock()
	s := sleepInput{
		activity: in.activity, order: in.rec.Assignment.Sleep, asleep: in.rec.isAsleep(), connected: in.agent.connected.Load(),
		unready: in.status.State != app.Running || in.status.Unready || in.status.NotListening,
		paused:  in.rec.Container.Paused || in.rec.isFrozen(),
	}
	in.mu.Unlock()
	if s.order != nil {
		others := in.others(s.order)
		if i := slices.IndexFunc(others, func(v app.Instance) bool { return v.KeepsGroupAwake() }); i >= 0 {
			s.busyHere = others[i].Name()
		}
	}
	return s
}
