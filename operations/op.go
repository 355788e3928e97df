package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/notify"
	"lattice/internal/printable"
)

// Limits of a record.
const (
	keptLines     = 50
	keptSteps     = 20
	maxLineBytes  = 400
	maxErrorBytes = 4000
)

// An Op is an operation that hasn't ended, as the code that carries it out sees it. Its methods are safe for concurrent use, and
// Printf, SetStep and SetAmount do nothing for nil.
type Op struct {
	runner *Runner
	spec   Spec
	owner  app.Principal
	parent string // the ID of the operation whose claims it shares, or ""

	undo   context.Context // the parent of ctx
	ctx    context.Context
	cancel context.CancelCauseFunc

	isInherited bool     // an earlier leader has begun it
	overtaken   sync.Map // the operations of which warnOfOverlaps has warned

	recording notify.Mutex // held while the record is saved, and guards hasEnded
	hasEnded  bool

	// Runner.mu guards these.
	record     app.Operation
	blocker    *Op
	percent    int         // of the current step; 0 if unknown
	checkpoint *checkpoint // replaced, and never modified
}

var errInternal = errors.New("an internal error has ended it: please report this bug")

type opKey struct{}

// FromContext returns the operation whose work ctx belongs to, or nil.
func FromContext(ctx context.Context) *Op {
	o, _ := ctx.Value(opKey{}).(*Op)
	return o
}

// Delegate returns a context whose new operations work on behalf of o, and so don't wait for its claims.
func (o *Op) Delegate(ctx context.Context) context.Context { return context.WithValue(ctx, opKey{}, o) }

// ForUndo returns the context in which the work of ctx is undone. Unlike ctx, it goes on when a user cancels the operation.
func ForUndo(ctx context.Context) context.Context {
	if o := FromContext(ctx); o != nil {
		return o.undo
	}
	return ctx
}

// Context returns the context for the operation's work. It ends when the operation is cancelled or has ended.
func (o *Op) Context() context.Context { return o.ctx }

// Record returns the operation's current state.
func (o *Op) Record() app.Operation {
	o.runner.mu.Lock()
	defer o.runner.mu.Unlock()
	return o.current()
}

// current is Record for a caller that holds Runner.mu.
func (o *Op) current() app.Operation {
	record := o.record
	if o.percent > 0 && !record.Ended() {
		record.Step = fmt.Sprintf("%s (%d %%)", cmp.Or(record.Step, "Copying"), o.percent)
	}
	if o.blocker != nil && !record.Ended() {
		record.State = app.OperationWaiting
		record.WaitsFor = o.blocker.spec.ID
		record.Step = "Waiting for " + o.blocker.record.String()
		isOther := func(project string) bool { return !slices.Contains(o.spec.Projects, project) }
		if len(o.spec.Projects) > 0 && slices.ContainsFunc(o.blocker.spec.Projects, isOther) { // the members of o's projects read this
			record.Step = "Waiting for an operation on several projects"
		}
	}
	return record
}

// stored returns the operation's record as it would be stored now.
func (o *Op) stored() record {
	o.runner.mu.Lock()
	defer o.runner.mu.Unlock()
	return record{Operation: o.record, Checkpoint: o.checkpoint}
}

// save stores the record with its checkpoint, if the operation has one and hasn't ended.
func (o *Op) save() {
	o.recording.Lock()
	defer o.recording.Unlock()

	rec := o.stored()
	if o.hasEnded || rec.Checkpoint == nil {
		return
	}
	o.runner.save(rec.noting(context.Cause(o.ctx)))
}

// noting returns rec with the user in its checkpoint who has cancelled it, if cause says so.
func (rec record) noting(cause error) record {
	if c, isCancelled := errors.AsType[cancellation](cause); isCancelled && rec.Checkpoint != nil {
		rec.Checkpoint = new(*rec.Checkpoint)
		rec.Checkpoint.CancelledBy = c.by
	}
	return rec
}

// edit calls change with Runner.mu held, and tells the operation's followers.
func (o *Op) edit(change func()) {
	defer o.runner.changed.Notify()
	o.runner.mu.Lock()
	defer o.runner.mu.Unlock()
	change()
}

func (o *Op) setBlocker(other *Op) { o.edit(func() { o.blocker = other }) }

// SetStep says what the operation is doing now, and adds that to its steps unless it's empty. Viewers can read it, so it must not quote
// data.
func (o *Op) SetStep(text string) {
	if o == nil {
		return
	}

	text = excerpt(text, maxLineBytes)
	o.edit(func() {
		if text == o.record.Step {
			return
		}
		o.record.Step = text
		o.percent = 0
		if text != "" {
			earlier := o.record.Steps[max(0, len(o.record.Steps)-keptSteps+1):]
			o.record.Steps = append(slices.Clip(earlier), app.OperationStep{Text: text, BeganAt: time.Now().UTC()})
		}
	})
}

// SetAmount says how much of the current step is done, in any unit. It does nothing if total is 0.
func (o *Op) SetAmount(done, total int64) {
	if o != nil && total > 0 {
		o.edit(func() { o.percent = int(min(100, done*100/total)) })
	}
}

// Printf adds whole lines to the operation's output. A warning begins with "warning: ".
func (o *Op) Printf(format string, args ...any) {
	if o == nil {
		return
	}

	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		o.edit(func() {
			earlier := o.record.Output[max(0, len(o.record.Output)-keptLines+1):]
			o.record.Output = append(slices.Clip(earlier), excerpt(line, maxLineBytes))
			o.record.Lines++
		})
		if o.spec.Print != nil {
			o.spec.Print(line)
		}
	}
}

func excerpt(text string, maxBytes int) string {
	return printable.Text(text[:min(len(text), maxBytes)])
}

// Run waits for the operation's claims, calls work with its context, and ends it. It returns the result of End.
func (o *Op) Run(work func(context.Context) error) error {
	defer o.End(errInternal) // after a panic, the claims must not stay

	if !o.spec.ClaimsLate {
		if _, err := o.Claim(o.ctx); err != nil {
			return o.End(err)
		}
	}
	return o.End(work(o.ctx))
}

// End records the result of the operation, which has succeeded if err is nil, and gives up its claims. It returns err, or says that the
// operation was cancelled. Only the first call counts. If the leader is stopping, unfinished work with a checkpoint is left to the next
// one.
func (o *Op) End(err error) error {
	o.recording.Lock()
	defer o.recording.Unlock()
	if o.hasEnded {
		return err
	}
	o.hasEnded = true

	cause := context.Cause(o.ctx)
	o.cancel(nil)
	state, err := result(err, cause)
	rec := o.stored().noting(cause)

	o.runner.mu.Lock()
	isStopping := o.runner.isStopping()
	o.runner.mu.Unlock()
	if err != nil && rec.Checkpoint != nil && isStopping {
		o.runner.finish(o, rec)
		return errHandedOver
	}

	if isStopping && state == app.OperationFailed {
		state = app.OperationInterrupted
	}
	if o.isInherited && state == app.OperationFailed {
		state = app.OperationInterrupted
		err = fmt.Errorf("the leader has stopped or changed meanwhile, and %w", err)
	}
	if !isUnsettled(err) {
		rec.Checkpoint = nil
	}
	rec.State = state
	rec.Step = ""
	rec.EndedAt = time.Now().UTC()
	if err != nil {
		rec.Error = excerpt(err.Error(), maxErrorBytes)
	}
	o.runner.finish(o, rec)

	if rec.Checkpoint != nil && cause != nil { // it was only cut short, so the next attempt needn't wait
		o.runner.unsettledChanged.Notify()
	}
	return err
}

// Interrupt ends the operation's context, because something that it needs is gone, such as its client.
func (o *Op) Interrupt(cause error) { o.cancel(cause) }

var errHandedOver = fmt.Errorf("the leader is stopping, and the next one will finish or undo the operation (%w)", app.ErrUnavailable)

// A cancellation is the cause with which a user ends an operation's context. It matches context.Canceled and app.ErrConflict.
type cancellation struct{ by string }

func (c cancellation) Error() string   { return "it was cancelled by " + c.by }
func (c cancellation) Unwrap() []error { return []error{app.ErrConflict, context.Canceled} }

// result returns the state and the error of an operation whose work has returned err. cause is why its context has ended, or nil.
func result(err, cause error) (app.OperationState, error) {
	if err == nil {
		return app.OperationSucceeded, nil
	}
	if cause == nil && !errors.Is(err, errStopping) {
		return app.OperationFailed, err
	}

	state := app.OperationInterrupted
	if _, isCancelled := errors.AsType[cancellation](cause); isCancelled {
		state = app.OperationCancelled
	}
	if cause == nil {
		return state, err
	}
	if err == context.Canceled || err == cause { // the work has nothing to add
		return state, cause
	}
	if errors.Is(err, cause) {
		return state, err
	}
	return state, fmt.Errorf("%w: %w", cause, err)
}

// cancelFor cancels the operation, if who may.
func (o *Op) cancelFor(who app.Principal) error {
	if err := o.Record().CheckCancel(who); err != nil {
		return err
	}
	if o.spec.Cancel != nil {
		if err := o.spec.Cancel(who); err != nil {
			return err
		}
	}

	name := who.Name
	if name == "" {
		name = "Lattice"
	}
	o.cancel(cancellation{by: name})
	o.save()
	return nil
}
