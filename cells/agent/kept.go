package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// The container of a Compose service is kept: its files outlive its process, until its placement ends. runKept starts one
// process after the other, and followOrders takes the user's orders meanwhile. Both only change the record, in the functions
// of kept_state.go, and the status follows from that.

// errOrdered is the cancellation cause of a process that a user stops or restarts.
var errOrdered = errors.New("a user has stopped it")

// isKept reports whether the instance's container outlives its process.
func (in *instance) isKept() bool { return in.snapshot().IsKept() }

// runKept is run for a kept container.
func (in *instance) runKept(life, ctx context.Context) {
	if in.isNew {
		in.tryPersist(func(*record) {})
	}
	var following sync.WaitGroup
	following.Go(func() { in.followOrders(ctx) })
	for in.removeEnded(ctx) {
		process, ok := in.awaitTurn(ctx)
		if !ok {
			break
		}
		in.runProcess(ctx, process)
	}
	following.Wait()
	if errors.Is(context.Cause(ctx), errUnwanted) {
		in.setPaused(life, false) // or it couldn't handle its stop signal
		in.stopAndRemove(life)
	}
}

// changeKept changes the record of a kept container, saves it, and reports the result.
func (in *instance) changeKept(change func(*record)) {
	in.tryPersist(func(r *record) {
		change(r)
		r.describe(&in.status, time.Now().UTC())
	})
	in.agent.changed()
	in.recordChanged.Notify()
	in.group.changed.Notify()
}

// awaitTurn waits until a process has to be started, or has been started by an earlier process of this cell. It returns a context
// that followOrders cancels with errOrdered. ok is false once ctx is done.
func (in *instance) awaitTurn(ctx context.Context) (process context.Context, ok bool) {
	for ctx.Err() == nil {
		changed := in.recordChanged.Changed()
		in.mu.Lock()
		r, wait := in.rec, time.Until(in.retryAt)
		due := r.GUID != "" || !r.Idle && !r.isHeld() && r.Assignment.Suspended == "" && (wait <= 0 || r.RetryAt.IsZero())
		if due {
			process, in.interrupt = context.WithCancelCause(ctx)
			if r.GUID == "" {
				in.rec.Again = false
			} else if in.interrupted = r.mustStop(); in.interrupted {
				in.interrupt(errOrdered)
			}
		}
		in.mu.Unlock()
		var retry <-chan time.Time
		switch {
		case due:
			return process, true
		case !r.Idle && r.isHeld():
			in.changeKept((*record).hold)
			in.agent.releaseVolumes(in.status.ID)
		case !r.Idle && r.Assignment.Suspended != "":
			in.agent.releaseVolumes(in.status.ID)
			in.updateStatus(func(v *app.Instance) {
				v.State, v.Reason, v.Cause = app.Claimed, r.Assignment.Suspended, app.CauseVolume
			})
		case !r.Idle:
			retry = time.After(wait)
		}
		select {
		case <-changed:
		case <-retry:
		case v := <-in.visits:
			v.done <- in.serveVisit(ctx, v)
		case <-ctx.Done():
		}
	}
	return nil, false
}

// runProcess starts a process unless there is one, and returns when it has ended, or ctx is done.
func (in *instance) runProcess(ctx, process context.Context) {
	var end processEnd
	if in.rec.GUID == "" {
		end.err = in.start(process)
	}
	ran := end.err == nil
	if ran && !in.lost {
		end.err = in.supervise(process)
	}
	if ctx.Err() != nil {
		return
	}
	end.ordered = process.Err() != nil
	if ran {
		in.finishProcess(ctx, &end)
	}
	if in.lost = false; ctx.Err() != nil {
		return // the next process of this cell finds the exit
	}
	if end.err != nil {
		end.reason, end.cause = explainError(end.err, in.agent.cfg.ID), causeOf(end.err)
	}
	var text string
	in.changeKept(func(r *record) {
		now := time.Now()
		end.signalled = now.Sub(in.signalledAt) < max(time.Duration(r.Assignment.App.StopGrace), app.DefaultStopGrace)
		in.interrupt(nil)
		in.interrupt, in.interrupted, in.signalledAt = nil, false, time.Time{}
		text = r.afterProcess(end, now.UTC())
		in.retryAt = now.Add(remainingDelay(r.RetryAt, now))
	})
	if text != "" {
		in.logEvent(app.SourceCell, text)
	}
}

// finishProcess stops the process if a user has ordered that, and adds its exit to end.
func (in *instance) finishProcess(ctx context.Context, end *processEnd) {
	guid, orders := in.rec.GUID, in.assignment().App.Orders
	if end.ordered && !in.lost {
		in.updateStatus(func(v *app.Instance) { v.Stopping = !in.rec.Again })
		in.logEvent(app.SourceCell, "stopping the container")
		in.thawForStop()
		in.setPaused(ctx, false)
		if orders.Kill == orders.Last && orders.Signal == "SIGKILL" {
			in.signal(ctx, guid, orders.Signal)
		} else if in.stopContainer() != "" {
			end.killed = true
		}
	}
	exit, err := in.agent.cfg.Runtime.Wait(ctx, guid)
	if err != nil {
		if exit.Code, exit.At = app.LostExitCode, time.Now(); end.ordered && in.asSleeping().stopped {
			exit.Code = in.sleepRecord().ExitCode
		}
	}
	end.exit = &app.Exit{Code: exit.Code, At: exit.At.UTC(), OOMKilled: exit.OOMKilled, GUID: guid}
	if in.lost {
		end.err = errLost
	} else if end.ordered {
		end.err = &exitError{exitReason(exit, in.assignment().App.MemoryMB), app.CauseStopped}
	}
}

// stopGrace returns how long the process may take to end after its stop signal.
func (in *instance) stopGrace() time.Duration {
	in.mu.Lock()
	defer in.mu.Unlock()
	if a := &in.rec.Assignment.App; in.interrupted && a.Orders.Timeout != nil {
		return time.Duration(*a.Orders.Timeout)
	}
	return time.Duration(in.rec.Assignment.App.StopGrace)
}

// removeEnded removes what is left of a process that has ended, or of a start that has failed. The container's files stay. It
// returns false once ctx is done.
func (in *instance) removeEnded(ctx context.Context) bool {
	in.mu.Lock()
	running := in.rec.hasProcess()
	in.mu.Unlock()
	if running || ctx.Err() != nil {
		return ctx.Err() == nil
	}
	if !in.removeContainer(ctx) {
		return false
	}
	var seq uint64
	if e := in.snapshot().LastExit; e != nil && !e.LogDone && in.agent.cfg.LastLogSeq != nil {
		seq = in.agent.cfg.LastLogSeq(e.GUID)
	}
	idle := false
	in.updateStatus(func(v *app.Instance) {
		r := &in.rec
		if e := r.Container.LastExit; e != nil && !e.LogDone {
			r.Container.LastExit = new(*e) // reports share it
			r.Container.LastExit.LogDone, r.Container.LastExit.LogSeq = true, seq
		}
		r.GUID, r.Over, v.LastExit, idle = "", false, r.Container.LastExit, r.Idle
	})
	if idle { // otherwise its successor could take them between two starts
		in.agent.releaseVolumes(in.status.ID)
	}
	return true
}

// followOrders carries out the orders in the instance's assignment, until ctx is done.
func (in *instance) followOrders(ctx context.Context) {
	for {
		changed := in.recordChanged.Changed()
		in.mu.Lock()
		o, taken, guid, stopping := in.rec.Assignment.App.Orders, in.rec.Container.Order, in.status.GUID, in.interrupted
		if o.Kill > taken && guid != "" {
			in.signalledAt = time.Now()
		}
		in.mu.Unlock()
		if o.Last > taken {
			done, ok := in.wakeForOrders(ctx, o, taken, changed)
			if ctx.Err() != nil {
				return
			} else if !ok {
				continue
			}
			if o.Kill > taken {
				in.signal(ctx, guid, o.Signal)
			}
			if o.Pause > taken || o.Pause == 0 {
				in.setPaused(ctx, o.Pause > 0)
			}
			done()
			if stopping && o.Timeout != nil { // it may be shorter than the current stop's
				time.AfterFunc(time.Duration(*o.Timeout), func() { in.signal(ctx, guid, "SIGKILL") })
			}
			if ctx.Err() != nil {
				return
			}
			in.changeKept(func(r *record) { r.takeOrders(o, in.interrupt != nil, in.interrupted) })
		}
		in.mu.Lock()
		if in.interrupted = in.interrupt != nil && (in.interrupted || in.rec.mustStop()); in.interrupted {
			in.interrupt(errOrdered)
		}
		in.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// signal sends a signal to a process, if there is one.
func (in *instance) signal(ctx context.Context, guid, name string) {
	if guid == "" {
		return
	}
	if err := in.agent.cfg.Runtime.Signal(ctx, guid, name); err != nil && ctx.Err() == nil {
		in.logEvent(app.SourceCell, fmt.Sprintf("can't send %s: %v", name, err))
	}
}

// setPaused freezes or thaws the processes of a kept container, if it has any.
func (in *instance) setPaused(ctx context.Context, paused bool) {
	if v := in.snapshot(); v.Paused == paused || v.GUID == "" {
		return
	}
	in.pauseMu.RLock() // not while its volume is sent
	defer in.pauseMu.RUnlock()
	guid, do, text := in.snapshot().GUID, in.agent.cfg.Runtime.Resume, "the container is no longer paused"
	if paused {
		do, text = in.agent.cfg.Runtime.Pause, "the container is paused"
	}
	if in.asVolumeUser().frozen { // it stays so until it has its lease
		do = func(context.Context, string) error { return nil }
	}
	if err := do(ctx, guid); err != nil {
		in.logEvent(app.SourceCell, err.Error())
		return
	}
	in.changeKept(func(r *record) { r.Container.Paused = paused && r.hasProcess() && r.GUID == guid })
	in.logEvent(app.SourceCell, text)
}

// awaitUnpaused returns once no user has paused the container, or ctx is done.
func (in *instance) awaitUnpaused(ctx context.Context) {
	for ctx.Err() == nil {
		changed := in.recordChanged.Changed()
		if !in.snapshot().Paused {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// removeKept deletes the files of a kept container, and returns true. It retries until ctx is done.
func (a *Agent) removeKept(ctx context.Context, id string) bool {
	for wait := (backoff.Backoff{First: time.Second, Longest: time.Minute}); ; {
		err := a.cfg.Runtime.RemoveKept(ctx, id)
		if err == nil {
			return true
		}
		a.cfg.Log.Error("can't remove the files of a container, will retry", "id", id, "err", err)
		if !wait.Sleep(ctx) {
			return false
		}
	}
}

// removeUnownedKept deletes kept files that have lost their record, and that the brain doesn't ask for either. The caller must
// hold a.mu, and have added the instances that the brain asks for.
func (a *Agent) removeUnownedKept(ctx context.Context) {
	for _, id := range a.foundKept {
		if a.instances[id] == nil && a.damaged[id] == "" {
			a.cfg.Log.Warn("removing the files of a container that has no record", "id", id)
			a.running.Go(func() { a.removeKept(ctx, id) })
		}
	}
	a.foundKept = nil
}
