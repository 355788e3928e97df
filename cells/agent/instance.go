package agent

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/notify"
)

// errInstanceEnded is returned to callers who wait for an instance that will never change again.
var errInstanceEnded = errors.New("the instance was removed, or Lattice is stopping on its cell")

// An instance is the loop around lifecycle.Step. Anybody may read its state or send it an event. It decides nothing itself.
type instance struct {
	agent *Agent
	id    string      // the placement's ID
	group *sleepGroup // set before run is called

	inEffect knownAssignment // guarded by Agent.mu

	current atomic.Pointer[lifecycle.State]
	changed notify.Broadcast // after each step
	ended   chan struct{}    // closed when run has returned

	mu      sync.Mutex // orders the steps, and guards queue; never held while waiting
	queue   []queuedAction
	pending notify.Signal // run has actions to carry out, or a new deadline

	tap      atomic.Pointer[cells.Tap]   // set while JobTap has a tap open
	memory   atomic.Pointer[memoryTrend] // never nil
	oomScore atomic.Pointer[int]         // the usual one; nil until a start or restoreOOMScore
	visits   chan visit                  // passes the visitor to JobVisit
}

// A queuedAction is an action together with the state that asked for it.
type queuedAction struct {
	action lifecycle.Action
	state  *lifecycle.State
}

func (a *Agent) newInstance(s lifecycle.State, actions []lifecycle.Action) *instance {
	in := &instance{agent: a, id: s.Assignment.ID, ended: make(chan struct{}), pending: notify.NewSignal(), visits: make(chan visit, 1)}
	in.current.Store(&s)
	in.memory.Store(&memoryTrend{usual: s.UsualMemory})
	in.enqueue(actions...)
	return in
}

// state returns the current state, which must not be modified.
func (in *instance) state() *lifecycle.State { return in.current.Load() }

// assignment returns the latest assignment.
func (in *instance) assignment() wire.Assignment { return *in.state().Assignment }

// send takes a step, and returns the new state. It doesn't wait for the actions.
func (in *instance) send(e lifecycle.Event) *lifecycle.State {
	in.mu.Lock()
	defer in.mu.Unlock()

	return in.step(e)
}

// step is send for a caller that holds in.mu.
func (in *instance) step(e lifecycle.Event) *lifecycle.State {
	before := in.state()
	after, actions := lifecycle.Step(*before, e, time.Now())
	in.current.Store(&after)
	in.enqueue(actions...)

	if after.Finished() || !after.Deadline().Equal(before.Deadline()) {
		in.pending.Notify()
	}
	if after.Phase != before.Phase {
		in.group.changed.Notify()
	}
	in.changed.Notify()
	return &after
}

// enqueue passes actions to run. The caller must hold in.mu.
func (in *instance) enqueue(actions ...lifecycle.Action) {
	for _, action := range actions {
		in.queue = append(in.queue, queuedAction{action, in.state()})
		in.pending.Notify()
	}
}

// logEvent adds a line to the instance's log, after the lines of earlier steps.
func (in *instance) logEvent(source, text string) {
	in.mu.Lock()
	defer in.mu.Unlock()

	in.enqueue(lifecycle.Log{Source: source, Text: text})
}

// await returns a state that meets the condition. The error is the cause of ctx, or errInstanceEnded.
func (in *instance) await(ctx context.Context, condition func(*lifecycle.State) bool) (*lifecycle.State, error) {
	for {
		changed := in.changed.Changed()
		if s := in.state(); condition(s) {
			return s, nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-in.ended:
			if s := in.state(); condition(s) {
				return s, nil
			}
			return nil, errInstanceEnded
		}
	}
}

// sendWhen is await followed by send, with no other step in between.
func (in *instance) sendWhen(ctx context.Context, condition func(*lifecycle.State) bool, e lifecycle.Event) (*lifecycle.State, error) {
	var after *lifecycle.State
	_, err := in.await(ctx, func(*lifecycle.State) bool {
		in.mu.Lock()
		defer in.mu.Unlock()

		if condition(in.state()) {
			after = in.step(e)
		}
		return after != nil
	})
	return after, err
}

// run carries out the instance's actions, and tells it about the time and its group. run returns when the instance is gone,
// or when ctx is done and the jobs have ended.
func (in *instance) run(ctx context.Context) {
	defer close(in.ended)

	var cancels [lifecycle.JobCount]context.CancelFunc
	shutdown := ctx.Done()
	for {
		groupChanged := in.followGroup()

		in.mu.Lock()
		s := in.state()
		queue := in.queue
		in.queue = nil
		in.mu.Unlock()

		for _, q := range queue {
			in.act(context.WithoutCancel(ctx), q, &cancels)
		}
		if s.Finished() {
			if s.Phase == lifecycle.Gone {
				in.agent.removeInstance(in)
			}
			return
		}

		var due <-chan time.Time
		if !s.Deadline().IsZero() {
			due = time.After(time.Until(s.Deadline()))
		}
		select {
		case <-in.pending:
		case <-groupChanged:
		case <-due:
			in.send(lifecycle.Tick{})
		case <-shutdown:
			shutdown = nil
			in.send(lifecycle.Shutdown{})
		}
	}
}

func (in *instance) act(ctx context.Context, q queuedAction, cancels *[lifecycle.JobCount]context.CancelFunc) {
	cfg := &in.agent.cfg
	as := q.state.Assignment

	switch action := q.action.(type) {
	case lifecycle.Run:
		ctx, cancel := context.WithCancel(ctx)
		cancels[action.Job] = cancel
		go func() {
			defer cancel()

			err := in.runJob(ctx, action.Job, q.state)
			in.send(lifecycle.Done{Job: action.Job, Failure: failureOf(err, cfg.ID)})
		}()
	case lifecycle.Cancel:
		cancels[action.Job]()
	case lifecycle.Log:
		if cfg.LogEvent != nil {
			cfg.LogEvent(as.ID, as.App.Name, as.Index, action.Source, action.Text)
		}
	case lifecycle.Ended:
		cfg.Log.Info(action.Message, "app", as.App.Name, "instance", as.Index, "reason", action.Reason)
	case lifecycle.Report:
		in.group.changed.Notify()
		in.agent.changed()
	}
}
