package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// An instance that sleeps by stopping has no container. Its lease is on hold meanwhile, so that connections wait, and the next
// container gets the same GUID and lease.

const (
	stopSettling = 30 * time.Second // for the other cells to stop the rest of a group

	// Some servers, such as PostgreSQL, listen a moment before they are ready, and turn clients away until then. Without a check
	// that tells, connections wait until the container has been quiet for quietTime, or for maxQuietWait.
	quietTime    = 250 * time.Millisecond
	maxQuietWait = 2 * time.Second
)

// errFellAsleep is why a container is stopped that was idle.
var errFellAsleep = errors.New("it is idle")

// yield returns an instance of the group on this cell that should stop before this one sleeps, and how long to wait for it at most.
// It may need this one until it has ended: if it depends on it, is connected to it, or for all we know if this one is only frozen.
// The limit is for those that wait for each other.
func (s *sleeper) yield(order *app.SleepOrder) (first string, wait time.Duration) {
	if s.yielding.IsZero() {
		s.yielding = time.Now()
	}
	for _, other := range s.group.all() {
		other.mu.Lock()
		as := &other.rec.Assignment
		stops := as.Sleep != nil && as.Sleep.Stop && other.status.State == app.Running && !other.status.Paused &&
			!other.rec.sleepsFrozen() && !other.activity.removed && as.App.Name != s.status.App
		if stops && (!order.Stop || s.clients[as.App.Name] || slices.Contains(as.App.Dependencies(), s.status.App)) {
			first, wait = other.status.Name(), max(wait, time.Until(s.yielding.Add(2*time.Duration(as.App.StopGrace))))
		}
		other.mu.Unlock()
	}
	return first, wait
}

// holdConnections keeps new connections waiting, whether the container runs or not.
func (s *sleeper) holdConnections(ctx context.Context) error {
	ns, err := s.agent.cfg.Freezer.NetNS(ctx, s.rec.GUID)
	if err != nil && !errors.Is(err, app.ErrNotFound) {
		return err
	}
	if s.heldAt.IsZero() {
		s.heldAt = time.Now()
	}
	return s.agent.cfg.Traffic.Hold(s.rec.Attachment, ns.PID)
}

// holdUnused is holdConnections for a running container. It returns a noun for what has connected in the last moment, or "".
func (s *sleeper) holdUnused(ctx context.Context) (by string, err error) {
	if err := s.holdConnections(ctx); err != nil {
		return "", err
	}
	return s.openUse(ctx)
}

// endHold lets the waiting connections through.
func (s *sleeper) endHold() error {
	if s.heldAt.IsZero() && !s.asSleeping().stopped {
		return nil
	}
	err := s.agent.cfg.Traffic.EndHold(s.rec.GUID)
	if s.tap != nil {
		s.tap.Replay(s.heldAt)
	}
	s.heldAt = time.Time{}
	return err
}

// HoldStopped lets connections wait for the instances that sleep without a container. Run does that, too, but a router
// in the same process would be refused until then.
func (a *Agent) HoldStopped(ctx context.Context) {
	recs, _ := recordStore{dir: a.cfg.Dir}.load() // Run reports what is damaged
	for _, rec := range recs {
		if rec.sleepsStopped() && a.cfg.Freezer != nil {
			if _, err := a.cfg.Freezer.NetNS(ctx, rec.GUID); errors.Is(err, app.ErrNotFound) {
				_ = a.cfg.Traffic.Hold(rec.Attachment, 0) // Run tries again
			}
		}
	}
}

// keepStoppedLease gives a record back its lease if it sleeps without a container, and reports whether it does. It must be called
// before any new container gets an address.
func (a *Agent) keepStoppedLease(ctx context.Context, rec record) bool {
	if !rec.sleepsStopped() || a.cfg.Traffic == nil {
		return false
	}
	err := a.cfg.Traffic.Hold(rec.Attachment, 0)
	if err != nil {
		err = errors.Join(err, a.cfg.Network.Release(ctx, rec.GUID))
		a.cfg.Log.Warn("an instance can't go on sleeping, and is started", "app", rec.Assignment.App.Name, "err", err)
	}
	return err == nil
}

// sleepStopped removes the container if there still is one, waits until the instance has to wake, and starts another. The caller
// must then run watch, which lets connections through when it's ready.
func (s *sleeper) sleepStopped(ctx context.Context) error {
	s.updateActivity(func(a *activity) { a.state, a.settled = app.SleepIdle, time.Now().Add(stopSettling) })
	restored := s.heldAt.IsZero()
	if err := s.holdConnections(ctx); err != nil {
		return err
	}
	if err := s.followPolicy(); err != nil {
		return err
	}
	if _, err := s.agent.cfg.Freezer.NetNS(ctx, s.rec.GUID); !errors.Is(err, app.ErrNotFound) {
		if restored {
			if by, _ := s.openUse(ctx); by != "" { // the last process has woken it, and couldn't record that
				s.updateStatus(func(*app.Instance) { s.activity.waking = true })
				return nil
			}
		}
		s.stopContainer()
	}
	if exit, err := s.agent.cfg.Runtime.Wait(ctx, s.rec.GUID); err == nil {
		s.tryPersist(func(r *record) { r.Sleep.ExitCode = exit.Code })
	}
	if !s.removeContainer(ctx) {
		return ctx.Err()
	}
	s.updateStatus(func(v *app.Instance) { v.MemoryBytes, v.CPUPercent, s.activity.removed = 0, 0, true })
	by, err := s.awaitUse(ctx)
	if err != nil {
		return err
	}
	s.updateStatus(func(*app.Instance) {
		s.activity.waking, s.activity.removed, s.rec.Sleep.WokenBy, s.rec.Sleep.Since = true, false, by, time.Now().UTC()
	})
	s.logEvent(app.SourceCell, "starting the container for "+by)
	return s.startAgain(ctx)
}

// awaitUse waits until the stopped instance has to wake, and returns a noun for why.
func (s *sleeper) awaitUse(ctx context.Context) (by string, err error) {
	for {
		assigned, changed := s.recordChanged.Changed(), s.group.changed.Changed()
		if err := s.followPolicy(); err != nil {
			return "", err
		}
		in := s.sleepInput()
		s.mu.Lock()
		ending := s.rec.Container.IsKept() && s.rec.mustStop() // ctx is about to end
		s.mu.Unlock()
		if state, _ := in.decide(time.Now()); state != app.SleepAsleep && !ending {
			return wokenBy(in, state), nil
		}
		select {
		case <-assigned:
		case <-changed:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// startAgain is start for an instance that keeps its GUID, its lease and its status.
func (s *sleeper) startAgain(ctx context.Context) error {
	a := s.assignment().App
	if err := s.awaitLease(ctx, func(string) {}); err != nil {
		return err
	}
	img, p, err := s.prepareFiles(ctx, a)
	if err != nil {
		return err
	}
	p.guid, p.lease = s.rec.GUID, s.rec.Attachment
	spec, err := s.containerSpec(a, img, s.withCell(a, p))
	if err != nil {
		return err
	}
	done, err := s.agent.acquireStartSlot(ctx, func() bool { return false })
	if err != nil {
		return err
	}
	defer done()
	s.pauseMu.RLock()
	defer s.pauseMu.RUnlock()
	s.freezeMu.Lock()
	s.ending = ""
	s.freezeMu.Unlock()
	if err := s.closeGate(); err != nil {
		return err
	}
	return s.agent.cfg.Runtime.Start(ctx, spec)
}

// finishWaking waits until the new container is ready, and lets connections through. An error means that it has to be stopped.
func (s *sleeper) finishWaking(ctx context.Context) error {
	a := s.assignment().App
	limit, cancel := context.WithTimeout(ctx, startTimeout(a))
	defer cancel()
	if a.Compose {
		s.runHooks(limit, "post_start", a.PostStart)
	}
	startup, _ := startupCheck(a)
	if !a.Compose {
		if err := s.awaitPassing(limit, startup); err != nil {
			return &causedError{fmt.Errorf("not healthy within %s after it was woken: %w", startTimeout(a), err), app.CauseStartTimeout}
		}
	}
	if a.Compose || startup.Type != app.CheckPort && startup.Type != app.CheckHTTP {
		s.awaitEarlierListeners(limit)
	}
	if c := a.ReadinessCheck(); c != nil {
		_ = s.awaitPassing(limit, *c) // if it never does, its regular checks report that
	} else if a.Compose || startup.Type == app.CheckPort || startup.Type == app.CheckNone {
		s.awaitQuiet(limit)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := s.endHold(); err != nil {
		return err
	}
	s.updateActivity(func(a *activity) {
		a.usedAt, a.usedBy, a.state, a.keptAwakeBy = time.Now(), s.rec.Sleep.WokenBy, app.SleepAwake, ""
	})
	s.recordWaking(s.sleepRecord().WokenBy)
	return nil
}

// awaitPassing probes the waking container until it passes a check. When ctx is done, it returns the last failure.
func (in *instance) awaitPassing(ctx context.Context, c app.Check) error {
	last := errors.New("no answer in time")
	for d := nextStartupDelay(c, 0, startupInterval(c)); ; d = nextStartupDelay(c, d, startupInterval(c)) {
		in.pauseMu.RLock()
		err := in.runProbe(ctx, c)
		if in.pauseMu.RUnlock(); err == nil {
			return nil
		}
		if ctx.Err() == nil {
			last = err
		}
		if !backoff.Sleep(ctx, d) {
			return last
		}
	}
}

// awaitEarlierListeners waits until the waking container accepts connections, unless the last one accepted none.
func (in *instance) awaitEarlierListeners(ctx context.Context) {
	earlier := in.snapshot().Listeners // nil after a restart of this process
	if earlier != nil && !hasPublicListener(earlier, nil) {
		return
	}
	if earlier == nil && len(in.assignment().App.Ports) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, app.ListenTimeout)
		defer cancel()
	}
	for d := firstProbeDelay; !in.listens(ctx) && backoff.Sleep(ctx, d); {
		d = nextStartupDelay(app.Check{}, d, app.DefaultStartupInterval)
	}
}

// awaitQuiet waits until the container has used no disk, and less than a tenth of a core, for quietTime. If the last process was
// killed, it waits as long as it may: recovering from that mostly means waiting for the disk, which looks quiet.
func (in *instance) awaitQuiet(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxQuietWait)
	defer cancel()
	rt, guid, killed := in.agent.cfg.Runtime, in.rec.GUID, in.sleepRecord().ExitCode == 128+int(syscall.SIGKILL)
	usage, err := rt.Usage(ctx, guid)
	for disk := rt.DiskIO(guid); err == nil && backoff.Sleep(ctx, quietTime); {
		cpuBefore, diskBefore := usage.CPU, disk
		usage, err = rt.Usage(ctx, guid)
		if disk = rt.DiskIO(guid); !killed && disk == diskBefore && usage.CPU-cpuBefore < quietTime/10 {
			return
		}
	}
}
