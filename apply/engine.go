// Package apply deploys apps from app files and Compose projects. The package needs no terminal, and serves both the
// command line and the brain. A deployment has three stages:
//
//   - [Load] reads the files, without a brain (load.go).
//   - [Plan], a pure function, decides which apps to create, update, run and remove (plan.go). [Engine.Prepare] gathers
//     the input for Plan, and builds images.
//   - [Engine.Run] carries out the steps in order and waits for the results (run.go).
//
// 'compose up' and 'compose down' are [Engine.Up] and [Engine.Down]. Commands that change a single app use the same
// uploads, builds and waits.
package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/api/client"
	"lattice/app"
)

// An Engine deploys to a cluster, and holds no state between calls.
type Engine struct {
	Brain    *client.Client
	Progress Progress // required; see Silent

	// Ask asks the user a yes-or-no question. Nil means that nobody can be asked: then uploading more than 100 MB and taking
	// over a project from another directory fail, and pruning goes ahead.
	Ask   func(question string) bool
	Force bool // go ahead without asking

	// BeforePrune, if not nil, is called when all other steps of Run have succeeded, and apps are about to be removed.
	BeforePrune func() error

	Rehearse   *bool      // whether Run and Up try new versions on a fork first; nil: as the project's settings say
	Rehearsals Rehearsals // nil: the Engine itself

	Timeout time.Duration // of each wait for an app; 0: DefaultTimeout
	NoWait  bool          // Run and Remove don't wait for apps, only for tasks
	Program string        // the command that hints name; empty: ltc
	Brief   bool          // don't announce container operations that only take a moment

	// Unattended means that no user can press Ctrl-C, so an interrupted wait doesn't say what goes on.
	Unattended bool
}

// DefaultTimeout is long, because a rollout replaces only a few instances at a time.
const DefaultTimeout = 10 * time.Minute

func (e *Engine) timeout() time.Duration { return cmp.Or(e.Timeout, DefaultTimeout) }
func (e *Engine) program() string        { return cmp.Or(e.Program, "ltc") }

// Progress receives an Engine's progress reports. During builds and tasks, Info, Warn, Transfer and TaskOutput are
// called concurrently.
type Progress interface {
	Info(format string, args ...any)
	Warn(format string, args ...any)
	Success(name, format string, args ...any) // the app or task called name was started or removed

	// Transfer announces an upload. The engine calls update, which may be nil, with the bytes sent so far, and calls
	// end when the upload is over.
	Transfer(what string) (update func(done, total int64), end func())

	TaskOutput(l app.LogLine) error // a line that a task or build has printed
	Watch(newApp bool) Watcher      // a wait for an app begins

	StepBegins(s Step)                     // an app is about to be created or updated
	StepEnded(ctx context.Context, s Step) // the brain has accepted a step, and all waiting is over; see Step.Err
}

// A Watcher receives updates during a wait for an app. The methods aren't called concurrently.
type Watcher interface {
	Update(s app.Status)
	Log(l app.LogLine)
	Warn(text string)
	Tick(now time.Time) // ten times per second
	Clear()             // the wait is over
}

// Silent is a Progress that ignores everything. Embed Silent to implement only some of the methods.
type Silent struct{}

func (Silent) Info(string, ...any)                          {}
func (Silent) Warn(string, ...any)                          {}
func (Silent) Success(string, string, ...any)               {}
func (Silent) Transfer(string) (func(int64, int64), func()) { return nil, func() {} }
func (Silent) TaskOutput(app.LogLine) error                 { return nil }
func (Silent) Watch(bool) Watcher                           { return silentWatcher{} }
func (Silent) StepBegins(Step)                              {}
func (Silent) StepEnded(context.Context, Step)              {}

type silentWatcher struct{}

func (silentWatcher) Update(app.Status) {}
func (silentWatcher) Log(app.LogLine)   {}
func (silentWatcher) Warn(string)       {}
func (silentWatcher) Tick(time.Time)    {}
func (silentWatcher) Clear()            {}

// A Failure is an error with advice for the user. Errors from the brain are returned wrapped, but not as a Failure.
type Failure struct {
	Kind    Kind
	Err     error
	Details []string // lines that explain the failure
	Hint    string   // advice for the user; may be empty
	Causes  []error  // the individual errors if several apps have failed; Err then gives their number

	// Outlook says what Lattice goes on doing, and follows Details. HintIsFleeting means that Hint looks at the app's current state.
	// Both are left out if the release is undone.
	Outlook        string
	HintIsFleeting bool
}

// Lines returns what is printed below the error: Details, and then any Outlook.
func (f *Failure) Lines() []string {
	if f.Outlook == "" {
		return f.Details
	}
	return append(slices.Clone(f.Details), f.Outlook)
}

// adviseLookingAt sets a hint that says where to learn more about an app, unless f has one.
func (f *Failure) adviseLookingAt(program, name string) {
	if f.Hint == "" {
		f.Hint = fmt.Sprintf("'%[1]s explain %[2]s' and '%[1]s logs %[2]s' show details", program, name)
		f.HintIsFleeting = true
	}
}

func (f *Failure) Error() string { return f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }

// A Kind classifies a Failure.
type Kind int

// Kinds of failures.
const (
	Failed   Kind = iota + 1 // an app or task didn't do as asked, or the user declined
	BadInput                 // the files or options are wrong
	BadFile                  // a file can't be read
	BadImage                 // an image can't be pulled or built
	NoRoom                   // instances fit on no cell
)

func fail(kind Kind, err error) error { return &Failure{Kind: kind, Err: err} }

// outcome returns nil, the only error, or a Failure that counts the errors of n apps. done is a past participle.
func outcome(failed []error, n int, done string) error {
	if len(failed) <= 1 {
		return errors.Join(failed...)
	}
	return &Failure{Kind: Failed, Err: fmt.Errorf("%d of %d apps were not %s", len(failed), n, done), Causes: failed}
}
