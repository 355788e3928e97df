package agent

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

// lifecycle/sleep.go decides when an instance sleeps. This file tells it about the instance's group and sessions, and
// sleep_use.go about traffic and work. sleep_stop.go has the jobs for sleeping without a container.

const (
	// maxReclaimDelay limits how long a frozen container stays in RAM. Up to this limit, it stays as long as it was idle.
	maxReclaimDelay = 2 * time.Minute

	// checksDelay is the time from waking to the first check or scan. Until then, the app needs the CPU and the disk more.
	checksDelay = 500 * time.Millisecond
)

// A sleepGroup has the instances on this cell whose apps have the same app.SleepGroup, whether they sleep or not.
type sleepGroup struct {
	key     string
	changed notify.Broadcast            // a member's status or phase, or the connection to the brain
	members atomic.Pointer[[]*instance] // replaced under Agent.mu, and never modified
}

// joinSleepGroup sets in.group. The caller must hold a.mu.
func (a *Agent) joinSleepGroup(in *instance) {
	key := app.SleepGroup(in.state().Assignment.App.Name)
	if a.sleepGroups[key] == nil {
		a.sleepGroups[key] = &sleepGroup{key: key}
		a.sleepGroups[key].members.Store(new([]*instance))
	}

	in.group = a.sleepGroups[key]
	members := append(slices.Clip(*in.group.members.Load()), in)
	in.group.members.Store(&members)
}

// leaveSleepGroup undoes joinSleepGroup. The caller must hold a.mu.
func (a *Agent) leaveSleepGroup(in *instance) {
	g := in.group
	members := slices.DeleteFunc(slices.Clone(*g.members.Load()), func(other *instance) bool { return other == in })
	g.members.Store(&members)
	g.changed.Notify()

	if len(members) == 0 {
		delete(a.sleepGroups, g.key)
	}
}

// others returns the states of the group's other members.
func (in *instance) others() (all []*lifecycle.State) {
	for _, other := range *in.group.members.Load() {
		if other != in {
			all = append(all, other.state())
		}
	}
	return all
}

// followGroup tells an instance that may sleep about its group. The result is closed when the group changes; it is nil for
// an instance that never sleeps.
func (in *instance) followGroup() <-chan struct{} {
	s := in.state()
	if s.SleepOrder() == nil {
		return nil
	}

	changed := in.group.changed.Changed()
	if group, isNew := s.GroupAmong(in.others(), in.agent.connected.Load()); isNew {
		in.send(group)
	}
	return changed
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

// KeepAwake wakes the instance that has a container, and returns when Lattice no longer keeps the container from running.
// The instance stays awake until done is called. KeepAwake only fails if ctx is done or the agent stops.
func (a *Agent) KeepAwake(ctx context.Context, guid string) (done func(), err error) {
	in := a.instanceWith(guid)
	if in == nil {
		return func() {}, nil
	}

	in.send(lifecycle.SessionOpened{})
	done = func() { in.send(lifecycle.SessionClosed{}) }

	var hold lifecycle.Hold
	_, err = in.await(ctx, func(s *lifecycle.State) bool {
		var rule lifecycle.Rule
		rule, hold = s.Rule(lifecycle.NeedExec)
		return rule == lifecycle.Proceed || rule == lifecycle.Refuse
	})
	if err != nil {
		done()
		return nil, stillPaused(hold, err)
	}
	return done, nil
}

// awaitAwake returns once the instance has been awake for a moment, or false if ctx is done.
func (in *instance) awaitAwake(ctx context.Context) bool {
	for in.state().Asleep() {
		if _, err := in.await(ctx, func(s *lifecycle.State) bool { return !s.Asleep() }); err != nil {
			return false
		}
		backoff.Sleep(ctx, checksDelay)
	}
	return ctx.Err() == nil
}

// reclaim moves the frozen container's memory to swap after a delay, or as soon as the host has swap.
func (in *instance) reclaim(ctx context.Context, s *lifecycle.State) error {
	in.measureUsage(ctx)

	delay := maxReclaimDelay
	if order := s.SleepOrder(); order != nil {
		delay = min(delay, time.Duration(order.After))
	}

	for ; backoff.Sleep(ctx, delay); delay = maxReclaimDelay {
		select {
		case in.agent.reclaimSlot <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		swapped, err := in.agent.cfg.Sleeper.Reclaim(ctx, s.GUID)
		<-in.agent.reclaimSlot

		if err != nil && ctx.Err() == nil {
			in.agent.cfg.Log.Warn("can't move a sleeping instance to swap", "guid", s.GUID, "err", err)
		}
		if swapped {
			in.measureUsage(ctx)
			in.send(lifecycle.Swapped{})
			return nil
		}
	}

	return ctx.Err()
}
