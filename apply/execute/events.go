package execute

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/manifest"
	"lattice/apply/plan"
	"lattice/internal/backoff"
)

// This file carries the progress of a job from the leader to its command, so that it looks as if the command did the work.

// An event is a call of an apply.Progress, an apply.Watcher or a StepReporter. Its kind says which fields are set.
type event struct {
	Kind eventKind

	Text    string       `json:",omitempty"`
	Name    string       `json:",omitempty"`
	Watch   int64        `json:",omitempty"` // numbers the waits of a job, from 1
	NewApp  bool         `json:",omitempty"`
	Line    app.LogLine  `json:",omitzero"`
	Status  app.Status   `json:",omitzero"`
	Step    sentStep     `json:",omitzero"`
	Failure *sentError   `json:",omitempty"` // of Step
	Outcome *sentOutcome `json:",omitempty"`
}

// An eventKind says what has happened. A command ignores kinds that it doesn't know.
type eventKind string

const (
	eventInfo       eventKind = "info"
	eventWarning    eventKind = "warning"
	eventSuccess    eventKind = "success"
	eventTaskOutput eventKind = "task-output"
	eventStepBegins eventKind = "step-begins"
	eventStepEnded  eventKind = "step-ended"

	eventWatch        eventKind = "watch"
	eventWatchStatus  eventKind = "watch-status"
	eventWatchLog     eventKind = "watch-log"
	eventWatchWarning eventKind = "watch-warning"
	eventWatchEnded   eventKind = "watch-ended"

	eventOrdered eventKind = "ordered" // see service.ordered; only for the foreground
	eventOutcome eventKind = "outcome" // the last event
)

// A sentStep is a plan.Step whose JSON has all fields but Err. The conversions between the two keep their fields the same.
type sentStep struct {
	App        string
	Action     plan.Action
	Changes    []app.Change `json:",omitzero"`
	ByHand     []app.Change `json:",omitzero"`
	Overridden []app.Change `json:",omitzero"`
	Seen       *app.App     `json:",omitzero"`
	Want       app.App      `json:",omitzero"`
	Stored     app.App      `json:",omitzero"`
	Err        error        `json:"-"`

	NewSecret  bool
	SecretOnly bool
	MustRun    bool

	Have           app.Status            `json:",omitzero"`
	DependsOn      []manifest.Dependency `json:",omitzero"`
	Replicas       int
	ImpliedRestart bool
	Detached       bool
	OneShot        bool
	Forced         bool
	Named          bool
}

// A sentOutcome is an outcome with the results of the steps.
type sentOutcome struct {
	Ran      bool
	Progress app.ReleaseProgress
	Failure  *sentError
	Steps    []stepResult // in the order of the job's
	Offset   int64        // see AcceptedJob.LastEvent
}

// A stepResult has the fields that a job sets in a plan.Step.
type stepResult struct {
	Stored  app.App    `json:",omitzero"`
	Failure *sentError `json:",omitempty"`
}

// A sentError has all that decides how an error is printed, and the exit code. Nil stands for no error.
type sentError struct {
	api.ErrorDetail
	IsInterruption bool

	// Of an apply.Failure; Kind is 0 for other errors:
	Kind           apply.Kind
	Details        []string
	Hint           string
	Outlook        string
	HintIsFleeting bool
	Causes         []*sentError
}

func newSentError(err error) *sentError {
	if err == nil {
		return nil
	}

	sent := &sentError{ErrorDetail: api.NewErrorBody(err).Error, IsInterruption: errors.Is(err, context.Canceled)}
	if f, ok := errors.AsType[*apply.Failure](err); ok {
		sent.Kind = f.Kind
		sent.Details = f.Details
		sent.Hint = f.Hint
		sent.Outlook = f.Outlook
		sent.HintIsFleeting = f.HintIsFleeting
		for _, cause := range f.Causes {
			sent.Causes = append(sent.Causes, newSentError(cause))
		}
	}
	return sent
}

func (s *sentError) err() error {
	if s == nil {
		return nil
	}

	err := s.ErrorDetail.Err()
	if s.IsInterruption {
		err = &api.Error{Message: s.Message, Kinds: []error{context.Canceled}}
	}
	if s.Kind == 0 {
		return err
	}

	f := &apply.Failure{Kind: s.Kind, Err: err, Details: s.Details, Hint: s.Hint, Outlook: s.Outlook, HintIsFleeting: s.HintIsFleeting}
	for _, cause := range s.Causes {
		f.Causes = append(f.Causes, cause.err())
	}
	return f
}

// A recorder is an apply.Progress and a StepReporter that makes an event of each call. A job has no transfers.
type recorder struct {
	apply.Silent
	emit    func(event)
	watches atomic.Int64
}

func (r *recorder) Info(format string, args ...any) {
	r.emit(event{Kind: eventInfo, Text: fmt.Sprintf(format, args...)})
}

func (r *recorder) Warn(format string, args ...any) {
	r.emit(event{Kind: eventWarning, Text: fmt.Sprintf(format, args...)})
}

func (r *recorder) Success(name, format string, args ...any) {
	r.emit(event{Kind: eventSuccess, Name: name, Text: fmt.Sprintf(format, args...)})
}

func (r *recorder) TaskOutput(l app.LogLine) error {
	r.emit(event{Kind: eventTaskOutput, Line: l})
	return nil
}

func (r *recorder) StepBegins(s plan.Step) {
	r.emit(event{Kind: eventStepBegins, Step: reported(s)})
}

func (r *recorder) StepEnded(_ context.Context, s plan.Step) {
	r.emit(event{Kind: eventStepEnded, Step: reported(s), Failure: newSentError(s.Err)})
}

// reported returns a step without the former state of its app, which no StepReporter shows.
func reported(s plan.Step) sentStep {
	s.Seen = nil
	s.Have = app.Status{}
	return sentStep(s)
}

func (r *recorder) ordered(s *service) {
	r.emit(event{Kind: eventOrdered, Step: sentStep{App: s.App, Have: s.Have}})
}

func (r *recorder) Watch(newApp bool) apply.Watcher {
	w := recordedWatch{emit: r.emit, id: r.watches.Add(1)}
	r.emit(event{Kind: eventWatch, Watch: w.id, NewApp: newApp})
	return w
}

// A recordedWatch is the apply.Watcher of a recorder. The player makes its own ticks.
type recordedWatch struct {
	emit func(event)
	id   int64
}

func (w recordedWatch) Update(s app.Status) {
	w.emit(event{Kind: eventWatchStatus, Watch: w.id, Status: s})
}

func (w recordedWatch) Log(l app.LogLine) { w.emit(event{Kind: eventWatchLog, Watch: w.id, Line: l}) }
func (w recordedWatch) Warn(text string) {
	w.emit(event{Kind: eventWatchWarning, Watch: w.id, Text: text})
}
func (w recordedWatch) Tick(time.Time) {}
func (w recordedWatch) Clear()         { w.emit(event{Kind: eventWatchEnded, Watch: w.id}) }

// A player repeats the calls of a recorder on an Executor's Progress and Steps. It is safe for concurrent use.
type player struct {
	to   *Executor
	ctx  context.Context // for StepEnded
	warn func(text string)

	mu      sync.Mutex // guards watches, and is held during calls
	watches map[int64]apply.Watcher
}

// newPlayer returns a player, which the caller must close.
func newPlayer(ctx context.Context, to *Executor) *player {
	return &player{
		to:      to,
		ctx:     context.WithoutCancel(ctx), // a container that exits at once may end ctx
		warn:    func(text string) { to.Progress.Warn("%s", text) },
		watches: map[int64]apply.Watcher{},
	}
}

func (p *player) play(ev event) {
	p.mu.Lock()
	defer p.mu.Unlock()

	watch, isOpen := p.watches[ev.Watch]
	if !isOpen {
		watch = apply.SilentWatcher{}
	}
	step := plan.Step(ev.Step)
	step.Err = ev.Failure.err()

	switch ev.Kind {
	case eventInfo:
		p.to.Progress.Info("%s", ev.Text)
	case eventWarning:
		p.warn(ev.Text)
	case eventSuccess:
		p.to.Progress.Success(ev.Name, "%s", ev.Text)
	case eventTaskOutput:
		_ = p.to.Progress.TaskOutput(ev.Line) // the job goes on, whether or not its output can be shown
	case eventStepBegins:
		p.to.Steps.StepBegins(step)
	case eventStepEnded:
		p.to.Steps.StepEnded(p.ctx, step)
	case eventWatch:
		p.watches[ev.Watch] = p.to.Progress.Watch(ev.NewApp)
		go p.keepTicking(ev.Watch)
	case eventWatchStatus:
		watch.Update(ev.Status)
	case eventWatchLog:
		watch.Log(ev.Line)
	case eventWatchWarning:
		watch.Warn(ev.Text)
	case eventWatchEnded:
		watch.Clear()
		delete(p.watches, ev.Watch)
	}
}

// keepTicking sends ticks to a watch until that has ended.
func (p *player) keepTicking(id int64) {
	for isOpen := true; isOpen && backoff.Sleep(p.ctx, await.TickInterval); {
		p.mu.Lock()
		var watch apply.Watcher
		if watch, isOpen = p.watches[id]; isOpen {
			watch.Tick(time.Now())
		}
		p.mu.Unlock()
	}
}

// close ends the watches that were cut off.
func (p *player) close() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, watch := range p.watches {
		watch.Clear()
	}
	clear(p.watches)
}
