package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/backoff"
)

// An idle instance sleeps: its container is frozen or stopped, but it stays Running, with its address and its routes. So
// routers and other apps needn't know, and their first packet wakes it, with or without a brain. sleep_state.go decides,
// sleep_use.go finds out who uses the instance, and sleep_stop.go has what only concerns stopping.

const (
	maxReclaimDelay = 2 * time.Minute // a frozen container stays in RAM for as long as it was idle, up to this
	sleepRetryDelay = 10 * time.Second
	freezeSettling  = 2 * time.Second // for the other cells to freeze the rest of a group
)

// A sleeper puts one container to sleep and wakes it. One goroutine at a time may use it.
type sleeper struct {
	*instance
	tap     cells.Tap // nil: none is open
	reading sync.WaitGroup
	policy  app.SleepPolicy // from which the idle time counts
	unready bool            // in the last step
	heldAt  time.Time       // since when connections wait; zero: they don't

	checked  time.Time       // activity.usedAt when nothing was found to be open
	clients  map[string]bool // the apps of its group that had a connection to it then
	yielding time.Time       // since when it lets others stop first; zero: it doesn't

	stopReclaim func() // nil: it isn't frozen
}

// close releases what s has opened. The container stays as it is. ctx is the instance's.
func (s *sleeper) close(ctx context.Context) {
	s.endReclaim()
	s.closeTap()
	ending := ctx.Err() == nil || errors.Is(context.Cause(ctx), errUnwanted) || errors.Is(context.Cause(ctx), errOrdered)
	if ending && s.asSleeping().stopped { // otherwise the next process of this cell goes on with the hold
		if err := s.endHold(); err != nil {
			s.agent.cfg.Log.Warn("can't clean up after a sleeping instance", "guid", s.rec.GUID, "err", err)
		}
	}
}

// sleeping says how a container sleeps.
type sleeping struct{ frozen, stopped bool }

func (in *instance) asSleeping() sleeping {
	in.mu.Lock()
	defer in.mu.Unlock()
	return sleeping{in.rec.sleepsFrozen(), in.rec.sleepsStopped()}
}

// watch freezes and thaws the running container until ctx is done. It returns errFellAsleep if the container has to be stopped.
func (s *sleeper) watch(ctx context.Context) error {
	if s.agent.cfg.Freezer == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	switch was := s.asSleeping(); {
	case was.stopped:
		if err := s.finishWaking(ctx); err != nil {
			return err
		}
	case was.frozen:
		s.resumeSleep(ctx)
	default:
		s.updateActivity(func(a *activity) { *a = activity{usedAt: time.Now(), sessions: a.sessions} })
	}
	for {
		assigned, changed := s.recordChanged.Changed(), s.group.changed.Changed()
		if s.assignment().Sleep == nil && !s.isAsleep() {
			s.closeTap()
			s.policy, changed = app.SleepPolicy{}, nil
		}
		wait, err := s.step(ctx)
		if errors.Is(err, errFellAsleep) {
			return err
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, app.ErrNotFound) {
			s.agent.cfg.Log.Warn("can't put an instance to sleep or wake it", "app", s.status.App, "instance", s.status.Index, "err", err)
		}
		var due <-chan time.Time
		if err != nil {
			if wait = time.Second; !s.isAsleep() {
				s.setSleepState(app.SleepAwake, "it couldn't be put to sleep: "+err.Error())
				wait, changed = sleepRetryDelay, nil
			}
		}
		if wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-assigned:
		case <-changed:
		case <-due:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// step brings the container into the state that it should be in. It returns when to look again if nothing changes; 0: never.
func (s *sleeper) step(ctx context.Context) (wait time.Duration, err error) {
	if err := s.followPolicy(); err != nil {
		return 0, err
	}
	in := s.sleepInput()
	if s.unready && !in.unready { // its idle time begins now
		in.usedAt = time.Now()
		s.updateActivity(func(a *activity) { a.usedAt = in.usedAt })
	}
	s.unready = in.unready
	state, keptAwakeBy := in.decide(time.Now())
	if state != app.SleepAwake && !in.asleep && !s.checked.Equal(in.usedAt) {
		s.pauseMu.Lock() // so that no check has a connection
		by, err := s.openUse(ctx)
		if s.pauseMu.Unlock(); err != nil {
			return 0, err
		}
		if by != "" {
			s.use(by)
			s.updateActivity(func(a *activity) { a.openAt = a.usedAt })
			return time.Duration(in.order.After), nil
		}
		s.checked = in.usedAt
	}
	if state != app.SleepAsleep || in.asleep {
		s.yielding = time.Time{}
	} else if first, wait := s.yield(in.order); wait > 0 {
		s.setSleepState(app.SleepIdle, first+" stops first")
		return wait, nil
	}
	switch {
	case state == app.SleepAsleep && !in.asleep:
		return 0, s.fallAsleep(ctx, in)
	case state != app.SleepAsleep && in.asleep:
		err = s.thaw(wokenBy(in, state), state, keptAwakeBy)
	case !in.asleep:
		s.setSleepState(state, keptAwakeBy)
	}
	if state == app.SleepAwake && in.order != nil && keptAwakeBy == "" {
		wait = max(time.Millisecond, time.Until(in.usedAt.Add(time.Duration(in.order.After))))
	}
	return wait, err
}

// followPolicy opens the tap if the instance may sleep, and restarts its idle timer if its settings have changed.
func (s *sleeper) followPolicy() error {
	as := s.assignment()
	if as.Sleep == nil {
		return nil
	}
	if s.policy != as.Sleep.SleepPolicy && (s.policy.After != 0 || !s.isAsleep()) {
		s.updateActivity(func(a *activity) {
			if a.usedAt = time.Now(); s.policy.After != 0 {
				a.usedBy = "a change of its settings"
			}
		})
		s.agent.changed() // routers have to know whether it stops
	}
	s.policy = as.Sleep.SleepPolicy
	return s.openTap()
}

func (s *sleeper) openTap() error {
	a := s.assignment().App
	if s.tap != nil || a.NoNetwork {
		return nil
	}
	var ports []int
	for _, p := range s.rec.Attachment.Ports {
		ports = append(ports, p.Container)
	}
	for _, r := range a.PortRoutes {
		ports = append(ports, cmp.Or(r.Port, r.ExternalPort))
	}
	tap, err := s.agent.cfg.Traffic.Tap(s.rec.Attachment, ports)
	if err == nil {
		s.tap = tap
		s.reading.Go(func() { s.readTap(tap) })
	}
	return err
}

func (s *sleeper) closeTap() {
	if s.tap != nil {
		s.tap.Close()
		s.reading.Wait()
		s.tap = nil
	}
}

// wokenBy returns a noun for why a sleeping instance should now be in another state.
func wokenBy(in sleepInput, state app.SleepState) string {
	switch {
	case in.order == nil:
		return "a change of its settings"
	case state == app.SleepAwake:
		return cmp.Or(in.usedBy, "its readiness check")
	}
	return cmp.Or(in.busyHere, in.order.Busy, "its project")
}

func (in *instance) updateActivity(change func(*activity)) {
	in.mu.Lock()
	defer in.mu.Unlock()
	change(&in.activity)
}

// setSleepState reports a decision, if it is a new one.
func (in *instance) setSleepState(state app.SleepState, keptAwakeBy string) {
	changed := false
	in.updateActivity(func(a *activity) {
		changed = cmp.Or(a.state, app.SleepAwake) != state || a.keptAwakeBy != keptAwakeBy
		a.state, a.keptAwakeBy = state, keptAwakeBy
	})
	if changed {
		in.updateStatus(func(*app.Instance) {})
	}
}

// fallAsleep freezes the container, or returns errFellAsleep, unless it was used since the decision.
func (s *sleeper) fallAsleep(ctx context.Context, in sleepInput) error {
	s.pauseMu.Lock()
	defer s.pauseMu.Unlock()
	stop := in.order.Stop && s.tap != nil && s.rec.Attachment.HasNetwork() && len(s.agent.containersInNetwork(s.rec.GUID)) == 1
	s.updateUsage(ctx)
	asleep := false
	err := s.persist(func(r *record) { // first, so that the next process of this cell knows
		a := &s.activity
		if asleep = a.sessions == 0 && a.usedAt.Equal(in.usedAt) && !r.isFrozen() && !r.Container.Paused; asleep {
			size := max(s.status.MemoryBytes, r.Sleep.AwakeBytes) // much of it may still be in swap
			r.Sleep = sleepRecord{GUID: r.GUID, Stopped: stop, Since: time.Now().UTC(), WokenBy: r.Sleep.WokenBy, AwakeBytes: size}
			a.state, a.settled = app.SleepIdle, time.Now().Add(freezeSettling)
		}
	})
	by := ""
	switch {
	case !asleep:
		s.group.changed.Notify()
		return nil
	case err == nil && stop:
		by, err = s.holdUnused(ctx)
	case err == nil:
		err = s.freeze(ctx)
	}
	if err != nil || by != "" {
		if s.tryPersist(func(r *record) { r.Sleep.GUID = "" }); by != "" {
			s.use(by)
		}
		s.updateStatus(func(*app.Instance) {})
		return errors.Join(err, s.endHold())
	}
	s.updateStatus(func(v *app.Instance) { v.CPUPercent = 0 })
	s.logEvent(app.SourceCell, fmt.Sprintf("the instance sleeps, after %s without use", in.order.After))
	if stop {
		return errFellAsleep
	}
	return nil
}

// freeze freezes the container, and lets its memory be reclaimed later.
func (s *sleeper) freeze(ctx context.Context) error {
	var alarm *os.File
	if s.tap != nil {
		alarm = s.tap.File()
	}
	// An agent that is shutting down must not wake a container that an earlier process has frozen.
	if err := s.agent.cfg.Freezer.Freeze(context.WithoutCancel(ctx), s.rec.GUID, alarm); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var reclaiming sync.WaitGroup
	delay := min(time.Duration(s.policy.After), maxReclaimDelay)
	reclaiming.Go(func() { s.reclaim(ctx, delay) })
	s.stopReclaim = func() { cancel(); reclaiming.Wait() }
	return nil
}

// reclaim moves the frozen container's memory to swap after a delay, or as soon as the host has some.
func (in *instance) reclaim(ctx context.Context, delay time.Duration) {
	in.measureUsage(ctx)
	for guid := in.snapshot().GUID; !in.sleepRecord().Swapped; delay = maxReclaimDelay {
		if !backoff.Sleep(ctx, delay) {
			return
		}
		select {
		case in.agent.reclaimSlot <- struct{}{}:
		case <-ctx.Done():
			return
		}
		swapped, err := in.agent.cfg.Freezer.Reclaim(ctx, guid)
		if <-in.agent.reclaimSlot; ctx.Err() != nil {
			return
		}
		if err != nil {
			in.agent.cfg.Log.Warn("can't move a sleeping instance to swap", "guid", guid, "err", err)
		}
		if swapped {
			in.measureUsage(ctx)
			in.mu.Lock()
			in.rec.Sleep.Swapped = true // not worth a write: the next process reclaims it again
			in.mu.Unlock()
			in.agent.changed()
		}
	}
}

func (in *instance) sleepRecord() sleepRecord {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.rec.Sleep
}

func (s *sleeper) endReclaim() {
	if s.stopReclaim != nil {
		s.stopReclaim()
		s.stopReclaim = nil
	}
}

// resumeSleep takes over a container that an earlier process has frozen.
func (s *sleeper) resumeSleep(ctx context.Context) {
	err := s.followPolicy() // first, so that no packet is missed
	if err == nil && !s.agent.cfg.Freezer.IsFrozen(s.rec.GUID) {
		s.use("a connection while Lattice wasn't running")
		return
	}
	by := ""
	if err == nil {
		err = s.freeze(ctx)
	}
	if err == nil {
		by, err = s.openUse(ctx)
	}
	if err != nil && ctx.Err() == nil {
		s.agent.cfg.Log.Warn("an instance can't go on sleeping", "guid", s.rec.GUID, "err", err)
		by = "a restart of Lattice"
	}
	if by != "" {
		s.use(by)
	}
}

// thaw wakes the frozen container. It waits for pauses, and leaves one frozen that lacks a lease.
func (s *sleeper) thaw(by string, state app.SleepState, keptAwakeBy string) error {
	s.pauseMu.RLock()
	defer s.pauseMu.RUnlock()
	s.freezeMu.Lock()
	defer s.freezeMu.Unlock()
	if s.asVolumeUser().frozen {
		return nil // setFrozen tells the group when that ends
	}
	s.endReclaim()
	s.updateActivity(func(a *activity) { a.state, a.keptAwakeBy = state, keptAwakeBy })
	return s.thawSleeper(by)
}

// thawSleeper thaws the container if it sleeps frozen. The caller must hold in.freezeMu.
func (in *instance) thawSleeper(by string) error {
	if !in.asSleeping().frozen {
		return nil
	}
	if err := in.agent.cfg.Freezer.Thaw(in.rec.GUID); err != nil {
		return err
	}
	in.recordWaking(by)
	return nil
}

// recordWaking reports that the container runs again.
func (in *instance) recordWaking(by string) {
	in.updateStatus(func(*app.Instance) { // before the record is written, because the rest of its group waits for it
		in.rec.Sleep = sleepRecord{Since: time.Now().UTC(), WokenBy: by, AwakeBytes: in.rec.Sleep.AwakeBytes}
		in.activity.waking = false
	})
	in.logEvent(app.SourceCell, "the instance is awake, woken by "+by)
	in.tryPersist(func(*record) {})
}

// wakeToStop wakes a frozen container that is about to be stopped, and with it its group, which it may need until it has ended.
func (in *instance) wakeToStop() {
	was := in.asSleeping()
	if was.stopped || in.agent.cfg.Freezer == nil {
		return
	}
	if was.frozen {
		in.pauseMu.RLock() // a backup relies on it being frozen
		defer in.pauseMu.RUnlock()
	}
	in.freezeMu.Lock()
	defer in.freezeMu.Unlock()
	in.use("a stop")
	in.setSleepState(app.SleepAwake, "")
	if in.asVolumeUser().frozen { // see thawForStop
		return
	}
	if err := in.thawSleeper("a stop"); err != nil {
		in.agent.cfg.Log.Warn("can't wake an instance to stop it", "guid", in.rec.GUID, "err", err)
	}
}
