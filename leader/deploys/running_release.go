package deploys

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply/probe"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/internal/ratelimit"
	"lattice/internal/table"
	"lattice/operations"
)

// A runningRelease is a release that hasn't ended.
type runningRelease struct {
	output
	op      *operations.Op
	project string
	ctx     context.Context // ends when the release is cancelled
	cancel  context.CancelCauseFunc
	started bool                   // guarded by Runner.mu
	reports chan app.ReleaseReport // from the client of a local release
	done    chan struct{}          // closed at the end of the release, or of the term

	turn func() // gives up the claim and the slot that the release has, if any; only for its goroutine

	variables    app.VariablesChange // see Request; only for its goroutine
	storedSource *app.ReleaseSource  // likewise

	// lacksReports is set if it's undone at the start of a term, when the cells may not have reported yet. Only its goroutine uses it.
	lacksReports bool

	changing     sync.WaitGroup           // the changes that are under way
	subjects     ratelimit.Slots[subject] // held during a change
	journalBytes atomic.Int64             // of the entries that were written in this term
	snapshotting notify.Mutex             // held in protectData

	recordMu sync.Mutex // guards the rest, and additions to changing
	rec      record
	source   *app.ReleaseSource // nil if the release has none of its own
	journal  journal
	sealed   bool

	skippedPages []probe.Page // that are not among the record's Pages

	endData func() // from Snapshots.BeginRelease, if that was called

	execution *execution // that makes the changes of a local release; nil: its client does
}

func (l *runningRelease) endTurn() {
	if l.turn != nil {
		l.turn()
		l.turn = nil
	}
}

func (l *runningRelease) record() record {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()
	return l.rec
}

func (l *runningRelease) edit(change func(*record)) {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()
	change(&l.rec)
}

func (l *runningRelease) setSource(source *app.ReleaseSource) {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()
	l.source = source
}

// enter reports whether the release may still make a change. If so, the caller must call l.changing.Done.
func (l *runningRelease) enter() bool {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()
	if !l.sealed {
		l.changing.Add(1)
	}
	return !l.sealed
}

// seal refuses further changes, waits for those that are under way, and returns the journal.
func (l *runningRelease) seal() journal {
	l.recordMu.Lock()
	l.sealed = true
	l.recordMu.Unlock()

	l.changing.Wait()
	return l.content().journal
}

// content returns the source and the journal so far.
func (l *runningRelease) content() content {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()
	return content{source: l.source, journal: slices.Clone(l.journal)}
}

// launch numbers and stores a new release, and calls run in the background. If that fails, it ends the release's operation.
func (r *Runner) launch(l *runningRelease, run func(context.Context, *runningRelease)) error {
	user := l.rec.User
	release, ok := r.open.TryAcquire(app.UserOf(user))
	if !ok {
		return l.op.End(api.Errorf(api.ErrTooManyRequests, "%s has %d releases that haven't ended: wait for them", user, maxOpenPerUser))
	}

	err := r.goLive(l, r.saveLive, func(ctx context.Context, l *runningRelease) {
		defer release()
		run(ctx, l)
	})
	if err != nil {
		release()
	}
	return err
}

// reopen is launch for a stored release.
func (r *Runner) reopen(l *runningRelease, run func(context.Context, *runningRelease)) error {
	c, err := r.contentOf(l.rec.ID)
	if err != nil {
		return l.op.End(err)
	}

	l.source = c.source
	l.journal = c.journal
	l.load(r.storedOutput(l.rec.ID))
	return r.goLive(l, func(*runningRelease) error { return nil }, run)
}

// goLive makes l known, and calls run in the background unless prepare fails.
func (r *Runner) goLive(l *runningRelease, prepare func(*runningRelease) error, run func(context.Context, *runningRelease)) (err error) {
	id := l.rec.ID
	ctx, cancel := context.WithCancelCause(r.term)
	l.project = l.rec.Project
	l.subjects.PerKey = 1
	l.ctx = ctx
	l.cancel = cancel
	l.reports = make(chan app.ReleaseReport)
	l.done = make(chan struct{})

	r.mu.Lock()
	switch {
	case ctx.Err() != nil:
		err = errStopping
	case r.running[id] != nil:
		err = errBusy(l.rec.Project, id)
	case l.op.Context().Err() != nil: // from here on, a cancellation finds l
		err = context.Cause(l.op.Context())
	default:
		r.running[id] = l
		r.wg.Add(1)
	}
	r.mu.Unlock()
	if err != nil {
		cancel(nil)
		return l.op.End(err)
	}

	end := func() {
		cancel(nil)
		r.mu.Lock()
		delete(r.running, id)
		r.mu.Unlock()
		_ = l.op.End(nil) // the release has the result
		close(l.done)
		r.wg.Done()
	}
	if err := prepare(l); err != nil {
		end()
		return err
	}

	go func() {
		defer end()
		run(ctx, l)
	}()
	return nil
}

// resume takes over a release that an earlier term has left. A client that makes the changes goes on with the new leader, and so does a
// rollout. A deploy on the brain is undone, even if it is tried again: the next attempt would otherwise have nothing to
// do, and succeed without knowing whether the changes work.
func (r *Runner) resume(rec record) error {
	l, err := r.newLive(rec)
	if err != nil {
		return err
	}
	l.turn = l.op.Resume()

	r.resuming.Add(1)
	err = r.reopen(l, func(ctx context.Context, l *runningRelease) {
		resumed := sync.OnceFunc(r.resuming.Done)
		defer resumed()
		select {
		case <-r.wired:
		case <-r.term.Done():
			return
		}

		isOfLeader := rec.Trigger == app.TriggerUpdate || rec.Trigger == app.TriggerRollback
		failure := interruptedError(rec.ID)
		switch {
		case rec.IsFinal:
			l.printf("warning: the leader has changed while apps were being removed: deploy again to remove any that are left")
			r.conclude(l, nil)
			return
		case rec.WasInterrupted, rec.AwaitsJob && rec.Failure == "":
			resumed()
			r.failInterrupted(ctx, l)
			return
		case rec.Failure != "":
			failure = errors.New(rec.Failure)
		case rec.Trigger == app.TriggerEdit:
			resumed()
			r.watchEdit(ctx, l)
			return
		case rec.Trigger.IsLocal():
			resumed()
			r.supervise(ctx, l)
			return
		case isOfLeader && r.confirmRestore(l) && l.seal().isComplete(rec):
			resumed()
			l.endTurn()
			verdict := r.awaitVerdict(ctx, l.seal())
			if verdict == nil {
				verdict = r.awaitRestored(ctx, l)
			}
			r.conclude(l, verdict)
			return
		}

		l.lacksReports = true
		rolling := r.undo(l)
		if r.term.Err() != nil {
			return
		}
		l.turn = nil // the claim lasts until the operation ends, so that the next deploy starts from the former versions
		r.finish(l, failure)
		resumed()
		r.awaitRollouts(rolling)
	})
	if err != nil {
		r.resuming.Done()
	}
	return err
}

// failInterrupted undoes a local release whose job has ended with an earlier term. It first waits for the cells, which know whether a
// migration is still running.
func (r *Runner) failInterrupted(ctx context.Context, l *runningRelease) {
	l.seal()
	l.edit(func(rec *record) { rec.Unattended = rec.Unattended || !rec.WasInterrupted })
	if !backoff.Sleep(ctx, app.ReleaseLease) {
		r.fail(l, context.Cause(ctx))
		return
	}
	r.fail(l, errClientLeft)
}

// conclude ends a release, after undoing it unless err is nil. If the term is over, the next term does that.
func (r *Runner) conclude(l *runningRelease, err error) {
	if err != nil {
		r.fail(l, err)
		return
	}
	if err := r.verify(l); err != nil {
		r.fail(l, err)
		return
	}
	if err := r.commitVariables(l); err != nil {
		r.fail(l, err)
		return
	}
	r.finish(l, nil)
}

// fail undoes a release, and ends it with err.
func (r *Runner) fail(l *runningRelease, err error) {
	if r.term.Err() == nil && len(l.seal())+len(l.record().Converting)+len(l.record().Hooks) > 0 {
		l.edit(func(rec *record) {
			rec.Failure = excerpt(err.Error(), maxErrorBytes)
			rec.WasInterrupted = errors.Is(err, errClientLeft)
		})
		if err := r.saveLive(l); err != nil && r.term.Err() == nil {
			r.cfg.Log.Warn("can't record the failure of a release", "release", l.record().ID, "err", err)
		}
		r.awaitRollouts(r.undo(l))
		r.awaitMigrations(l, errors.Is(err, errClientLeft))
		err = r.withBrokenPages(l, r.withStrandedApps(l, err))
	}

	if r.term.Err() != nil {
		d := l.record().Release
		d.State = app.ReleaseInterrupted
		d.Error = interruptedError(d.ID).Error()
		d.Temporary = true
		l.end(d)
		return
	}
	r.finish(l, err)
}

// finish records the end of a release, which has succeeded if err is nil.
func (r *Runner) finish(l *runningRelease, err error) app.Release {
	l.seal()
	rec := l.record()
	rec.State = app.ReleaseSucceeded
	rec.EndedAt = time.Now().UTC()
	rec.Planned = nil
	rec.Migrations = nil
	rec.Converting = nil
	rec.Failure = ""
	rec.AwaitsJob = false
	rec.IsFinal = false
	rec.WasInterrupted = false
	rec.CancelledByAdmin = false

	rows := table.Batch{}
	c := l.content()
	if err == nil {
		c = r.resolve(&rec, c)
	} else {
		rec.State = app.ReleaseFailed
		rec.Error = excerpt(err.Error(), maxErrorBytes)
		rec.Temporary = isTemporary(err) && !rec.Unattended
		rec.Pages = nil
		c.source = nil
		r.restoreVariables(rec.Release)
	}

	switch {
	case errors.Is(err, errCancelled):
		rec.State = app.ReleaseCancelled
	case errors.Is(err, errInterrupted), errors.Is(err, errClientLeft), errors.Is(err, errSuperseded):
		rec.State = app.ReleaseInterrupted
	}

	rec.Bytes = c.addTo(rows, rec.ID) + len(encode(c.journal)) + len(encode(rec))
	if err := r.save(&rec, &l.output, rows); err != nil && r.term.Err() == nil {
		r.cfg.Log.Warn("can't record the end of a release", "release", rec.ID, "err", err)
		r.saveLater(unsavedEnd{rec: rec, release: l, rows: rows, err: err})
	}

	isCommand := rec.Trigger.IsLocal() || rec.Trigger == app.TriggerEdit
	if !isCommand || rec.Unattended { // otherwise its user has seen it, and the apps have their own events
		r.cfg.Emit(endEvent(rec.Release))
	}
	if l.endData != nil { // it no longer changes, since l is sealed
		l.endData()
	}
	r.startWatch(rec)
	l.endTurn() // a client that sees the release end may begin a rollback at once
	l.end(rec.Release)
	return rec.Release
}

// An unsavedEnd is the end of a release that the store has refused, as on a full disk.
type unsavedEnd struct {
	rec     record
	release *runningRelease // for its output
	rows    table.Batch
	err     error
}

// saveLater tries to store an end until that works. Meanwhile, only a failure is shown, because the next leader would undo a success.
func (r *Runner) saveLater(end unsavedEnd) {
	const interval = 2 * time.Second

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.term.Err() != nil { // Serve may be waiting for r.wg
		return
	}

	r.unsaved[end.rec.ID] = end
	r.wg.Go(func() {
		for isSaved := false; !isSaved && backoff.Sleep(r.term, interval); {
			isSaved = r.save(new(end.rec), &end.release.output, end.rows) == nil
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.unsaved, end.rec.ID)
	})
}

// whyUnsaved returns the error for a release whose end the store refuses, or nil.
func (r *Runner) whyUnsaved(id string) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if end, isUnsaved := r.unsaved[id]; isUnsaved {
		return app.Conflict("release %d of %s has made its changes, but a restart of the brain would undo them until it can %v",
			end.rec.Number, end.rec.Project, end.err)
	}
	return nil
}
