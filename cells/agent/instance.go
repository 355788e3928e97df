package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

const (
	// removeTimeout limits one attempt to remove a container.
	removeTimeout = 30 * time.Second

	persistDelay = 5 * time.Second // see persistSoon

	// deregistrationDelay is the time between reporting that an instance is
	// stopping and its stop signal. In that time all routers remove it, so that
	// no request reaches an instance that refuses it. A router needs a few
	// milliseconds for this; the rest is a reserve for busy machines.
	deregistrationDelay = 200 * time.Millisecond
)

// An instance is supervised by one goroutine, see run.
type instance struct {
	agent  *Agent
	cancel context.CancelCauseFunc // ends run; with the cause errUnwanted it also stops the container
	isNew  bool                    // it has no record on disk yet
	lost   bool                    // the process of its kept container has ended without a trace

	group *sleepGroup // set before it runs

	visits        chan visit       // received while a kept container has no process
	recordChanged notify.Broadcast // its assignment, or the state of its kept container

	// These are monotonic times, so they survive changes of the system clock.
	retryAt   time.Time // time of the next start
	healthyAt time.Time // since when the container has been healthy; zero: not healthy yet

	pauseMu   sync.RWMutex // held for writing while the container is paused; for reading during starts and health checks
	persistMu sync.Mutex   // held while the record is written; lock it before mu

	freezing atomic.Bool // followLease is running
	freezeMu sync.Mutex  // held while the container is frozen or thawed for a lease; lock it after pauseMu
	ending   string      // the GUID of a container that is being stopped, and so isn't frozen; guarded by freezeMu

	mu sync.Mutex // guards the fields below
	// written by run, and by monitorHealth while the container runs; updateAssignment may change Assignment at any
	// time, so read that with assignment()
	rec      record
	status   app.Instance
	lastCPU  time.Duration
	lastTime time.Time

	listenersAt time.Time // when its listeners were last looked at
	activity    activity

	// For a kept container, see kept.go:
	interrupt   context.CancelCauseFunc // stops the process that runs or is being started; nil: there is none
	interrupted bool                    // by a user's order
	signalledAt time.Time               // when a user has last sent it a signal
}

func newInstance(a *Agent, rec record) *instance {
	as, now := rec.Assignment, time.Now()
	in := &instance{agent: a, visits: make(chan visit), group: &sleepGroup{}, rec: rec, retryAt: now.Add(remainingDelay(rec.RetryAt, now))}
	in.status = app.Instance{
		ID: as.ID, App: as.App.Name, Index: as.Index, Revision: as.App.Revision, GUID: rec.GUID, Cell: a.cfg.ID,
		State: app.Claimed, Since: now.UTC(), Crashes: rec.Crashes, Reason: rec.Reason, Cause: rec.Cause, RetryAt: rec.RetryAt,
		MemoryMB: as.App.MemoryMB, DiskMB: as.App.DiskMB, DNS: &app.DNSConfig{Servers: as.App.DNS, Search: as.App.DNSSearch},
		Routing: new(as.App.Routing),
	}
	in.setAddresses(rec.Attachment)
	switch run := rec.Run; {
	case rec.Ended != nil:
		in.status = *rec.Ended
	case as.Task != nil:
		in.status.Task = &run
		if !run.StartedAt.IsZero() {
			in.status.State, in.status.Since = app.Running, run.StartedAt
		}
	case rec.GUID == "" && in.retryAt.After(now):
		in.status.State, in.status.RetryAt = app.Crashed, in.retryAt.UTC()
	case !rec.HealthyAt.IsZero():
		in.healthyAt = now.Add(-elapsedSince(rec.HealthyAt, now))
		in.status.State, in.status.Since, in.status.Unready = app.Running, rec.HealthyAt, rec.Unready
		in.status.Health, in.status.HookFailure = rec.Health, rec.HookFailure
	}
	if rec.Container.IsKept() {
		rec.describe(&in.status, now.UTC())
	}
	return in
}

// setAddresses sets the reported addresses. The caller must hold in.mu.
func (in *instance) setAddresses(l cells.Attachment) {
	in.status.Ports = l.Ports
	in.status.SharesNetwork = l.NetworkOf != ""
	if in.status.IP = ""; l.IP.IsValid() {
		in.status.IP = l.IP.String()
	}
}

// run supervises the instance until ctx is done: it starts one container after
// the other, with a back-off after crashes. life is the context of the agent.
func (in *instance) run(life, ctx context.Context) {
	if in.isTask() {
		in.runTask(life, ctx)
		return
	}
	if in.isKept() {
		in.runKept(life, ctx)
		return
	}
	saved := func() {}
	if in.isNew {
		saved = in.persistSoon() // so that it starts after a restart of the cell even without the brain
	}
	for in.rec.Ended == nil && backoff.Sleep(ctx, time.Until(in.retryAt)) {
		var err error
		if in.rec.GUID == "" {
			err = in.start(ctx)
		}
		saved()
		ran := err == nil
		if ran {
			err = in.supervise(ctx)
		}
		if ctx.Err() != nil {
			break
		}
		end := (*exitError)(nil)
		if errors.As(err, &end) && !in.assignment().App.Restart.StartsAgain(end.cause == app.CauseCompleted, in.crashesWith(ran).Crashes) {
			in.recordEnd(end)
			continue
		}
		if !in.handleCrash(ctx, ran, err) {
			break
		}
	}
	if saved(); in.rec.Ended != nil && in.removeContainer(ctx) {
		in.forgetContainer()
		<-ctx.Done()
	}
	if errors.Is(context.Cause(ctx), errUnwanted) {
		in.stopAndRemove(life)
	}
}

// isTask reports whether the instance is an attempt of a task.
func (in *instance) isTask() bool { return in.rec.Assignment.Task != nil }

// supervise watches a running container until it ends, and returns why it
// ended. The container may have been started by an earlier process of this
// cell. Being stopped to sleep is no end.
func (in *instance) supervise(ctx context.Context) error {
	s := &sleeper{instance: in}
	defer s.close(ctx)
	for {
		if in.asSleeping().stopped {
			if err := s.sleepStopped(ctx); err != nil {
				return err
			}
		}
		if err := in.superviseProcess(ctx, s); !errors.Is(err, errFellAsleep) {
			return err
		}
	}
}

// superviseProcess is supervise until the container's process ends, or has to be stopped to sleep.
func (in *instance) superviseProcess(ctx context.Context, s *sleeper) error {
	ended := make(chan error, 1)
	waiting, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()
	go func() { ended <- in.waitForExit(waiting) }()
	watchers := []func(context.Context) error{in.monitorHealth, in.enforceDiskQuota, in.watchNetwork, in.watchVolumes, s.watch}
	unhealthy := make(chan error, len(watchers))
	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	var running sync.WaitGroup
	for _, watch := range watchers {
		running.Go(func() {
			if err := watch(watching); err != nil { // otherwise it has nothing to watch, and needs no stack meanwhile
				unhealthy <- err
			}
		})
	}
	select {
	case err := <-ended:
		stopWatching()
		running.Wait()
		return err
	case err := <-unhealthy:
		stopWatching()
		running.Wait()
		if ctx.Err() == nil && !errors.Is(err, errFellAsleep) {
			in.logEvent(app.SourceHealth, err.Error())
			// no new requests while it stops
			in.updateStatus(func(v *app.Instance) { v.Unready, v.Reason, v.Cause = true, err.Error(), causeOf(err) })
			in.stopContainer()
		}
		stopWaiting()
		<-ended
		return err
	}
}

// waitForExit returns why the container's process ended.
func (in *instance) waitForExit(ctx context.Context) error {
	exit, err := in.agent.cfg.Runtime.Wait(ctx, in.rec.GUID)
	if errors.Is(err, app.ErrNotFound) {
		return errors.New("the container was removed by someone else")
	}
	if err != nil {
		return err
	}
	return &exitError{exitReason(exit, in.assignment().App.MemoryMB), exitCause(exit)}
}

// recordEnd saves and reports that the process has ended and isn't started again.
func (in *instance) recordEnd(end *exitError) {
	status := in.snapshot()
	status.State, status.Since, status.Unready, status.Pull = app.Completed, time.Now().UTC(), false, nil
	status.GUID, status.IP, status.Ports, status.RetryAt = "", "", nil, time.Time{}
	status.MemoryBytes, status.CPUPercent, status.DiskBytes = 0, 0, 0
	status.Listeners, status.ClosedPorts, status.Sleep = nil, nil, nil
	status.Reason, status.Cause = end.reason, end.cause
	in.tryPersist(func(r *record) { r.Ended = &status }) // first, so that it isn't started again
	in.updateStatus(func(v *app.Instance) { *v = status })
	in.logEvent(app.SourceCell,
		end.reason+"; it isn't started again, because the app's restart policy is "+in.assignment().App.Restart.String())
}

// forgetContainer releases what a removed container has used, although the instance is still
// reported.
func (in *instance) forgetContainer() {
	in.mu.Lock()
	in.rec.GUID = ""
	in.mu.Unlock()
	in.group.changed.Notify() // a session may be waiting for it to wake
	in.agent.releaseVolumes(in.status.ID)
}

// crashesWith returns the crash counter after one more crash. ran says whether there was a process.
func (in *instance) crashesWith(ran bool) crashCounter {
	var healthy time.Duration
	if !in.healthyAt.IsZero() {
		healthy = time.Since(in.healthyAt)
	}
	return in.rec.crashCounter.afterCrash(ran, healthy)
}

// handleCrash counts the crash, reports its reason, removes the container and
// schedules the next start. It returns false if ctx ended first.
func (in *instance) handleCrash(ctx context.Context, ran bool, cause error) bool {
	count, what := in.crashesWith(ran), "crashed"
	pause, reason := count.restartDelay(ran), explainError(cause, in.agent.cfg.ID)
	state := app.Crashed
	switch {
	case errors.Is(cause, errNetworkGone): // it isn't to blame
		count, pause, what = in.rec.crashCounter, 0, "stopped"
	case errors.Is(cause, errVolumeRecalled):
		count, pause, what, state = in.rec.crashCounter, 0, "stopped", app.Claimed
	}
	in.logEvent(app.SourceCell, fmt.Sprintf("%s (%d): %s; %s", what, count.Crashes, reason, nextStartText(pause)))
	in.agent.cfg.Log.Info("instance "+what, "app", in.assignment().App.Name, "instance", in.rec.Assignment.Index, "reason", reason)
	in.retryAt = time.Now().Add(pause)
	retryAt, kind := in.retryAt.UTC(), causeOf(cause)
	if state == app.Claimed { // there is nothing to remember
		reason, kind, retryAt = in.rec.Reason, in.rec.Cause, time.Time{}
	}
	// Report it first: the container is unreachable already and removing it
	// takes a while.
	in.updateStatus(func(v *app.Instance) {
		v.State, v.Since, v.GUID, v.Unready, v.Pull = state, time.Now().UTC(), "", false, nil
		v.MemoryBytes, v.CPUPercent, v.DiskBytes = 0, 0, 0
		v.Crashes, v.Reason, v.Cause, v.RetryAt = count.Crashes, reason, kind, retryAt
		in.setAddresses(cells.Attachment{})
	})
	if !in.removeContainer(ctx) {
		return false
	}
	in.tryPersist(func(r *record) {
		r.crashCounter, r.Reason, r.Cause, r.RetryAt = count, reason, kind, retryAt
		r.GUID, r.Attachment, r.HealthyAt, r.Unready = "", cells.Attachment{}, time.Time{}, false
	})
	in.group.changed.Notify() // a session may be waiting for it to wake
	return true
}

// stopAndRemove stops the container for good and removes the instance. It
// retries until it succeeds, since a partly removed container would be
// forgotten, or until life ends: then the record stays on disk and the next
// process continues.
func (in *instance) stopAndRemove(life context.Context) {
	routed := in.snapshot().State == app.Running && !in.isTask()
	in.updateStatus(func(v *app.Instance) { v.Stopping = true })
	if in.rec.GUID != "" {
		if routed {
			in.wakeToStop() // for the requests that are on their way
			backoff.Sleep(life, deregistrationDelay)
		}
		in.logEvent(app.SourceCell, "stopping the container")
		killed := in.stopContainer()
		if killed != "" {
			in.updateStatus(func(v *app.Instance) { v.Reason, v.Cause = killed, app.CauseKilled })
		}
		if !in.removeContainer(life) {
			return
		}
		if killed != "" {
			in.agent.awaitReport(life) // otherwise nobody would learn of it
		}
	}
	if in.isKept() && !in.agent.removeKept(life, in.status.ID) {
		return
	}
	if err := in.agent.records.remove(in.rec.Assignment.ID); err != nil {
		in.agent.cfg.Log.Error("can't delete the instance's record", "err", err)
	}
	in.agent.removeInstance(in)
}

// stopContainer ends the container's process. If it had to be killed, it returns why, and what
// helps.
func (in *instance) stopContainer() (killed string) {
	in.thawForStop()
	in.runPreStop()
	grace, signal := in.stopGrace(), cmp.Or(in.rec.StopSignal, "SIGTERM")
	ctx, cancel := context.WithTimeout(context.Background(), grace+removeTimeout)
	defer cancel()
	forced, err := in.agent.cfg.Runtime.Stop(ctx, in.rec.GUID, signal, grace)
	if err != nil {
		in.agent.cfg.Log.Warn("container did not stop, removing it", "guid", in.rec.GUID, "err", err)
	}
	if !forced {
		return ""
	}
	killed = fmt.Sprintf("it was still running %s after %s: let the app end on this signal, or give it more time with --stop-grace",
		grace, signal)
	in.logEvent(app.SourceCell, "killed the container: "+killed)
	return killed
}

// removeContainer removes the container, if there is one, and returns true. It
// retries until ctx is done, because causes such as a full disk may go away.
func (in *instance) removeContainer(ctx context.Context) bool {
	if in.rec.GUID == "" {
		in.agent.volumeClaims.endUse(in.status.ID)
		return true
	}
	wait := backoff.Backoff{First: time.Second, Longest: time.Minute}
	for {
		err := in.tryRemoveContainer()
		if err == nil {
			return true
		}
		in.agent.cfg.Log.Error("can't remove container, will retry", "guid", in.rec.GUID, "err", err)
		if !wait.Sleep(ctx) {
			return false
		}
	}
}

func (in *instance) tryRemoveContainer() error {
	ctx, cancel := context.WithTimeout(context.Background(), removeTimeout)
	defer cancel()
	if err := in.keepImageVolumes(ctx); err != nil {
		return err
	}
	if err := in.agent.cfg.Runtime.Remove(ctx, in.rec.GUID); err != nil {
		return err
	}
	in.agent.volumeClaims.endUse(in.status.ID)
	return nil
}

// persist changes the record and saves it to disk.
func (in *instance) persist(change func(*record)) error {
	in.persistMu.Lock()
	defer in.persistMu.Unlock()
	in.mu.Lock()
	change(&in.rec)
	rec := in.rec
	in.mu.Unlock()
	return in.agent.records.save(rec)
}

// tryPersist is persist for changes that may be lost: after a restart of the
// cell the instance would just be started or probed again.
func (in *instance) tryPersist(change func(*record)) {
	if err := in.persist(change); err != nil {
		in.agent.cfg.Log.Error("can't save the instance's record",
			"app", in.assignment().App.Name, "instance", in.rec.Assignment.Index, "err", err)
	}
}

// persistSoon saves the record after a moment, unless a start has done so by then: each write waits for the disk twice. When
// saved returns, one of the two has happened.
func (in *instance) persistSoon() (saved func()) {
	save := sync.OnceFunc(func() {
		in.mu.Lock()
		started := in.rec.GUID != ""
		in.mu.Unlock()
		if !started {
			in.tryPersist(func(*record) {})
		}
	})
	timer := time.AfterFunc(persistDelay, save)
	return func() { timer.Stop(); save() }
}

// updateStatus changes the reported status and triggers a report.
func (in *instance) updateStatus(change func(*app.Instance)) {
	in.mu.Lock()
	change(&in.status)
	in.mu.Unlock()
	in.group.changed.Notify()
	in.agent.changed()
}

// snapshot returns the reported status.
func (in *instance) snapshot() app.Instance {
	in.mu.Lock()
	defer in.mu.Unlock()
	v := in.status
	if in.rec.Again { // whatever its health checks still say
		v.State = app.Claimed
	} else {
		v.Sleep = in.describeSleep()
	}
	return v
}

func (in *instance) logEvent(source, text string) {
	if in.agent.cfg.LogEvent != nil {
		as := in.assignment()
		in.agent.cfg.LogEvent(as.ID, as.App.Name, as.Index, source, text)
	}
}
