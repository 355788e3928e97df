package operations

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// This file finishes or undoes what an operation has left: because its leader has stopped, or because it could do neither at the time.

// retryInterval is the pause between two attempts at unsettled work, and between two attempts to store a record.
const retryInterval = time.Minute

// A Recovery finishes or undoes the work of some kinds of operations. T is what it needs to know, which is stored as JSON. The next
// version of Lattice may read that.
type Recovery[T any] struct{ Kinds []app.OperationKind }

// A checkpoint is the part of a record that a Recovery works from.
type checkpoint struct {
	State       json.RawMessage `json:"state"`
	StoreID     string          `json:"store_id"`               // Config.StoreID at the time
	CancelledBy string          `json:"cancelled_by,omitempty"` // so that the next leader doesn't go on with it
}

type settler func(ctx context.Context, o app.Operation, state json.RawMessage) error

// Register says how r settles the work. It must be called before Runner.Serve.
//
// settle gets the state of the last checkpoint, and may get it again. Its context has no principal, and has ended if a user has cancelled
// the operation; see ForUndo. It returns nil if the work is done, an error that says what was left if it's undone, or Unsettled.
func (k Recovery[T]) Register(r *Runner, settle func(ctx context.Context, o app.Operation, state T) error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, kind := range k.Kinds {
		r.settlers[kind] = func(ctx context.Context, o app.Operation, stored json.RawMessage) error {
			var state T
			if err := json.Unmarshal(stored, &state); err != nil {
				return fmt.Errorf("its checkpoint is damaged, so check its result: %w", err)
			}
			return settle(ctx, o, state)
		}
	}
}

// Checkpoint stores the state from which the next leader settles the operation of ctx. Work calls it before a change that mustn't stay
// half made. It does nothing without an operation of one of k.Kinds, as in a drain or in a release.
func (k Recovery[T]) Checkpoint(ctx context.Context, state T) {
	o := FromContext(ctx)
	if o == nil || o.spec.Unrecorded || !slices.Contains(k.Kinds, o.spec.Kind) {
		return
	}

	o.edit(func() { o.checkpoint = o.runner.newCheckpoint(state) })
	o.save()
}

// Adopt begins an operation that settles work without a checkpoint, such as what is found in a restored store. It claims
// nothing. Adopt does nothing if an operation with that kind and subject has a checkpoint.
func (k Recovery[T]) Adopt(r *Runner, spec Spec, state T) {
	r.mu.Lock()
	for _, known := range r.records {
		if known.Checkpoint != nil && known.Kind == spec.Kind && known.Subject == spec.Subject {
			r.mu.Unlock()
			return
		}
	}
	r.mu.Unlock()

	spec.ID = app.NewOperationID()
	rec := record{Operation: spec.newRecord(app.Principal{}), Checkpoint: r.newCheckpoint(state)}
	r.save(rec)
	r.inherit(rec, false)
}

func (r *Runner) newCheckpoint(state any) *checkpoint {
	encoded, err := json.Marshal(state)
	if err != nil {
		panic(fmt.Sprintf("a checkpoint of the type %T can't be stored: %v", state, err))
	}
	return &checkpoint{State: encoded, StoreID: r.cfg.StoreID}
}

type unsettled struct{ error }

func (u unsettled) Unwrap() error { return u.error }

// Unsettled marks the error of work that is neither done nor undone. Its operation ends and gives up its claims, so that users can repair
// the cause. If it has a checkpoint, its Recovery is tried until that has settled it, and meanwhile it's one of Runner.Problems.
// Unsettled returns nil for nil.
func Unsettled(err error) error {
	if err == nil {
		return nil
	}
	return unsettled{err}
}

func isUnsettled(err error) bool {
	_, is := errors.AsType[unsettled](err)
	return is
}

// takeOver decides about a record of an earlier leader.
func (r *Runner) takeOver(rec record) {
	isFromBackup := rec.Checkpoint != nil && rec.Checkpoint.StoreID != r.cfg.StoreID
	if isFromBackup { // the work may have ended long ago, and a removal would now hit other apps
		rec.Checkpoint = nil
	}

	switch {
	case rec.Ended() && isFromBackup:
		r.save(rec)
	case rec.Ended():
	case rec.Checkpoint != nil:
		r.inherit(rec, true)
	default:
		rec.State = app.OperationInterrupted
		rec.Step = ""
		rec.Error = "the leader has stopped or changed before it could record the result: check that, and run the command again if needed"
		rec.EndedAt = time.Now().UTC()
		r.save(rec)
		r.cfg.Emit(endEvent(rec.Operation))
	}
}

// inherit opens the operation of a record with a checkpoint, for Serve to settle.
func (r *Runner) inherit(rec record, hasClaims bool) {
	spec := Spec{ID: rec.ID, Kind: rec.Kind, Projects: rec.Projects, Subject: rec.Subject, ClaimsNothing: !hasClaims}
	o := r.newOp(r.life, spec, app.Principal{ID: rec.UserID, Name: rec.User})
	o.record = rec.Operation
	o.SetStep("Finishing or undoing what was interrupted")
	o.checkpoint = rec.Checkpoint
	o.isInherited = true
	if by := rec.Checkpoint.CancelledBy; by != "" {
		o.cancel(cancellation{by: by})
	}
	o.Resume()

	o.edit(func() {
		r.open[rec.ID] = o
		r.inherited = append(r.inherited, o)
	})
	r.unsettledChanged.Notify()
}

// Serve settles the operations of earlier leaders, and retries those that are unsettled, until ctx ends. The cells should have reported.
func (r *Runner) Serve(ctx context.Context) {
	r.EndWith(ctx)
	var settling sync.WaitGroup
	defer settling.Wait()
	defer r.endLife()

	var retrying sync.Map // by ID
	for ctx.Err() == nil {
		changed := r.unsettledChanged.Changed()
		r.flush()

		r.mu.Lock()
		inherited := r.inherited
		r.inherited = nil
		r.mu.Unlock()
		for _, o := range inherited {
			settling.Go(func() { _ = o.End(r.settle(o.ctx, o.stored())) }) // its record has the result
		}

		for _, rec := range r.unsettledRecords() {
			if _, isRetrying := retrying.LoadOrStore(rec.ID, nil); !isRetrying {
				settling.Go(func() {
					defer retrying.Delete(rec.ID)
					r.retry(rec)
				})
			}
		}
		awaitChange(ctx, changed, time.Now().Add(retryInterval))
	}
}

func (r *Runner) settle(ctx context.Context, rec record) (err error) {
	defer func() {
		if bug := recover(); bug != nil { // otherwise every leader would crash at its start
			r.cfg.Log.Error("can't settle an operation", "operation", rec.ID, "panic", bug, "stack", string(debug.Stack()))
			err = errInternal
		}
	}()

	r.mu.Lock()
	settle := r.settlers[rec.Kind]
	r.mu.Unlock()

	if settle == nil {
		return fmt.Errorf("this version of Lattice can't finish a %s, so check its result", rec.Kind)
	}
	return settle(ctx, rec.Operation, rec.Checkpoint.State)
}

// retry makes another attempt at an operation that has ended unsettled. It claims nothing, like a restart: the attempts could otherwise
// keep out the deploy that repairs the cause.
func (r *Runner) retry(rec record) {
	err := r.settle(r.life, rec)
	if r.life.Err() != nil {
		return
	}
	if isUnsettled(err) {
		r.cfg.Log.Warn("can't finish or undo an operation yet", "operation", rec.ID, "kind", rec.Kind)
		return
	}

	outcome := "it was finished after all"
	if err != nil {
		outcome = err.Error()
	}
	rec.Checkpoint = nil
	rec.Error += "\nLater: " + excerpt(outcome, maxErrorBytes)
	r.save(rec)
	r.changed.Notify()
}

func (r *Runner) unsettledRecords() (all []record) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, rec := range r.records {
		if rec.Ended() && rec.Checkpoint != nil {
			all = append(all, rec)
		}
	}
	slices.SortFunc(all, func(a, b record) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// Problems returns the operations that have been unsettled for at least a minute, for alerts.
func (r *Runner) Problems(now time.Time) (all []app.Problem) {
	for _, rec := range r.unsettledRecords() {
		if now.Sub(rec.EndedAt) < retryInterval {
			continue
		}

		p := app.Problem{
			What:    "can neither finish nor undo " + rec.String(),
			Error:   "it has stopped halfway", // the operation's error could quote data
			Since:   rec.EndedAt,
			Rule:    app.AlertOperation,
			Command: "operation show " + rec.ID,
			Advice:  "says why. Lattice tries again every minute",
		}
		if len(rec.Projects) == 1 {
			p.Project = rec.Projects[0]
		}
		all = append(all, p)
	}
	return all
}
