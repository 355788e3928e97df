// Package await waits until apps and tasks reach a state, and explains why if they can't. It only needs the API, and never changes
// anything.
package await

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/internal/backoff"
)

// searchedLogLines is how much of a crashed instance's log is searched for its error.
const searchedLogLines = 1000

// lateLinesTimeout is how long a failure waits for the first log line of a container that has exited.
const lateLinesTimeout = 2 * time.Second

// TickInterval is how often conditions that depend on time alone are checked.
const TickInterval = 100 * time.Millisecond

// Ready waits until an app runs as requested, and returns the last status. before is the status before the change,
// or zero; if given, changes since then are reported too.
//
// Like the other waits, Ready fails as soon as the app can't become ready without help, and never rolls
// back or removes the app.
func Ready(ctx context.Context, e *apply.Env, name string, before app.Status) (app.Status, error) {
	return (&waiter{Env: e, app: name, before: before}).run(ctx)
}

// Created waits until a newly created app is ready and the listeners of the instances are known. a is the app as
// returned by the brain.
func Created(ctx context.Context, e *apply.Env, a app.App) (app.Status, error) {
	unchecked := a.Check.Type == app.CheckNone || a.Check.Type == app.CheckCommand || len(a.Ports) > 1 // some ports may be closed
	w := waiter{Env: e, app: a.Name, createdAt: a.CreatedAt, condition: &readyCondition{newApp: true, listeners: unchecked}}
	return w.run(ctx)
}

// Started is like Created, but doesn't wait for the listeners.
func Started(ctx context.Context, e *apply.Env, a app.App) (app.Status, error) {
	return (&waiter{Env: e, app: a.Name, createdAt: a.CreatedAt}).run(ctx)
}

// Rollout waits until an app has changed to a revision, or a canary is waiting for a decision.
func Rollout(ctx context.Context, e *apply.Env, name string, revision uint64) (app.Status, error) {
	return (&waiter{Env: e, app: name, condition: &rolledOutCondition{revision: revision}}).run(ctx)
}

// Replaced waits until the instances with the given placement IDs are gone, and the app is ready again.
func Replaced(ctx context.Context, e *apply.Env, name string, ids []string) (app.Status, error) {
	return (&waiter{Env: e, app: name, condition: &restartedCondition{old: ids}}).run(ctx)
}

// Stopped waits until a stopped app has no instances or, for a Compose service, until the instances have no
// processes.
func Stopped(ctx context.Context, e *apply.Env, name string) (app.Status, error) {
	return (&waiter{Env: e, app: name, condition: &stoppedCondition{}}).run(ctx)
}

// Quiet waits for an app without showing its states or logs, so that several waits can run at once.
type Quiet struct {
	Env   *apply.Env
	App   string
	Ports *PortWarnings // of a Compose service; may be nil
}

// Ready waits until the app runs as requested. If the app is new, stopping instances belong to a deleted app of the same name.
func (q Quiet) Ready(ctx context.Context, isNew bool) error {
	_, err := q.until(ctx, &readyCondition{newApp: isNew})
	return err
}

// Rollout waits until the app has changed to a revision, or a canary is waiting for a decision.
func (q Quiet) Rollout(ctx context.Context, revision uint64) error {
	_, err := q.until(ctx, &rolledOutCondition{revision: revision})
	return err
}

// Service waits until the status of a Compose service passes a check, and returns that status.
func (q Quiet) Service(ctx context.Context, met Check) (app.Status, error) {
	return q.until(ctx, &serviceCondition{met: met})
}

func (q Quiet) until(ctx context.Context, c condition) (app.Status, error) {
	return (&waiter{Env: q.Env, app: q.App, quiet: true, ports: q.Ports, condition: c}).run(ctx)
}

// A waiter waits until an app meets a condition, and shows the app's state changes and
// logs meanwhile.
type waiter struct {
	*apply.Env
	app       string
	createdAt time.Time  // creation time of a new app; earlier activity belongs to a deleted app of the same name
	before    app.Status // status before the change, so that fast changes are reported; zero: unknown
	condition condition  // what to wait for; nil: a readyCondition

	// quiet shows neither states nor logs, so that several waiters can run at once.
	quiet bool

	ports *PortWarnings // of a Compose service; nil for other apps, whose states name a wrong port
}

// A condition is the state that a waiter waits for.
type condition interface {
	// check reports whether s meets the condition. An error means that it never will
	// without the user's help.
	check(s app.Status, now time.Time) (done bool, err error)

	// timeoutError returns the error to report if the condition was not met in time.
	timeoutError(s app.Status, timeout time.Duration, now time.Time) *apply.Failure

	// crashedInstance returns the instance whose last log lines explain the failure, and a
	// filter for them; nil accepts all.
	crashedInstance(s app.Status) (in app.Instance, lines func(app.LogLine) bool, ok bool)

	// addAdvice extends a failure with the consequences for the app, and advice for the user.
	addAdvice(f *apply.Failure, program, name string)

	// interruptedText tells a user who pressed Ctrl-C what happens to the app now.
	interruptedText(program, name string) string
}

// run waits for the condition and returns the app's last status. The app is never
// rolled back or removed by this, whatever the result.
func (w *waiter) run(ctx context.Context) (app.Status, error) {
	if w.condition == nil {
		w.condition = &readyCondition{newApp: !w.createdAt.IsZero()}
	}

	var p apply.Watcher = &quietWatcher{progress: w.Progress}
	if !w.quiet {
		p = w.Progress.Watch(!w.createdAt.IsZero())
	}
	defer p.Clear()
	if w.before.App.Name != "" {
		p.Update(w.before)
	}

	during, stop := context.WithTimeout(ctx, w.WaitLimit())
	defer stop()

	var failure error // of the app, as opposed to the watch
	s, err := w.watch(during, p, func(s app.Status, now time.Time) (bool, error) {
		done, err := w.condition.check(s, now)
		if done || err != nil {
			failure = w.addCause(ctx, s, err)
		} else if f := dataError(s); f != nil {
			failure = f
		}
		return done || failure != nil, nil
	})
	if err != nil {
		return s, w.watchError(ctx, s, err)
	}
	return s, failure
}

// watch is the loop of every wait. It shows the app's changes on p, and calls met after each change and every TickInterval,
// until met reports done or fails, the app is removed, or ctx ends.
func (w *waiter) watch(ctx context.Context, p apply.Watcher, met Check) (s app.Status, err error) {
	var streams sync.WaitGroup
	defer streams.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	statuses := make(chan app.Status)
	lines := make(chan app.LogLine)
	warnings := make(chan string)
	ended := make(chan error, 1)
	warn := func(format string, args ...any) { client.SendTo(ctx, warnings, fmt.Sprintf(format, args...)) }
	streams.Go(func() { ended <- w.watchStatus(ctx, statuses, warn) })
	if !w.quiet {
		streams.Go(func() { w.tailLogs(ctx, lines, warn) })
	}

	tick := time.Tick(TickInterval)
	announced := map[string]bool{}
	for {
		select {
		case s = <-statuses:
			p.Update(s)
			w.ports.Update(w.Progress, s)
			if in, waits := s.WaitsForPeer(); waits && !announced[in.Reason] {
				announced[in.Reason] = true
				p.Warn("the rollout of " + w.app + " " + in.Reason)
			}
		case l := <-lines:
			p.Log(l)
			continue
		case text := <-warnings:
			p.Warn(text)
			continue
		case <-tick:
			p.Tick(time.Now())
		case err := <-ended:
			return s, err
		}

		if s.App.Name == "" { // no status has arrived yet
			continue
		}
		if done, err := met(s, time.Now()); done || err != nil {
			return s, err
		}
	}
}

// Status waits, without any output, until met reports done or fails. After limit, the error is context.DeadlineExceeded.
func Status(ctx context.Context, e *apply.Env, name string, limit time.Duration, met Check) (app.Status, error) {
	ctx, stop := context.WithTimeout(ctx, limit)
	defer stop()

	w := waiter{Env: e, app: name, quiet: true}
	return w.watch(ctx, apply.SilentWatcher{}, met)
}

// A quietWatcher only passes on warnings, and says when an image is pulled.
type quietWatcher struct {
	apply.SilentWatcher
	progress apply.Progress
	pulling  bool
}

func (q *quietWatcher) Warn(text string) { q.progress.Warn("%s", text) }

func (q *quietWatcher) Update(s app.Status) {
	if !q.pulling && slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.Pull != nil && in.Pull.Done > 0 }) {
		q.pulling = true
		q.progress.Info(" Image %s Copying to its cell", s.App.ComposeImage())
	}
}

// watchStatus sends the app's status to out whenever it changes.
func (w *waiter) watchStatus(ctx context.Context, out chan<- app.Status, warn func(string, ...any)) error {
	var outage client.Outage
	return client.RetryStream(ctx, func(ctx context.Context) error {
		return w.Brain.WatchApp(ctx, w.app, func(s app.Status) error {
			outage = client.Outage{}
			return client.SendTo(ctx, out, s)
		})
	}, func(err error) {
		if outage.IsNews(err) {
			warn("lost the connection, trying again: %v", err)
		}
	})
}

// tailLogs sends the app's log lines to out. Errors don't stop the waiting.
func (w *waiter) tailLogs(ctx context.Context, out chan<- app.LogLine, warn func(string, ...any)) {
	t := client.LogTail{
		Logs: w.Brain.Logs,
		App:  w.app,
		Emit: func(l app.LogLine) error {
			if l.Stream == app.Platform {
				return nil // state changes are reported from the status
			}
			return client.SendTo(ctx, out, l)
		},
		Warn: func(string, ...any) {}, // watchStatus warns
	}

	if !w.createdAt.IsZero() {
		t.Lines = client.AllLines
		t.From = w.createdAt
		t.All = true
	}

	err := t.Follow(ctx)
	if ctx.Err() == nil {
		warn("no log lines: %v", err)
	}
}

// watchError returns the error for a watch that ended before the condition was met: a
// timeout, Ctrl-C, or a removed app.
func (w *waiter) watchError(ctx context.Context, s app.Status, err error) error {
	switch {
	case ctx.Err() != nil:
		if !w.quiet && !w.Unattended {
			w.Progress.Info("\n%s", w.condition.interruptedText(w.ProgramName(), w.app))
		}
		return ctx.Err()
	case errors.Is(err, app.ErrNotFound):
		return apply.Fail(apply.Failed, fmt.Errorf("%s was removed in the meantime", w.app))
	case !errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("watch %s: %w", w.app, err)
	case s.App.Name == "":
		return apply.Fail(apply.Failed, fmt.Errorf("got no status of %s within %v", w.app, w.WaitLimit()))
	}

	return w.addCause(ctx, s, w.condition.timeoutError(s, w.WaitLimit(), time.Now()))
}

// addCause adds the last log lines of a crashed instance to a failure, and what happens to
// the app now.
func (w *waiter) addCause(ctx context.Context, s app.Status, err error) error {
	var f *apply.Failure
	if !errors.As(err, &f) {
		return err
	}
	if in, lines, ok := w.condition.crashedInstance(s); ok {
		f.Details = append(f.Details, w.lastLogLines(ctx, in, lines)...)
	}
	w.condition.addAdvice(f, w.ProgramName(), w.app)
	return f
}

// lastLogLines returns the last log lines of in that pass the filter only, which may be
// nil. The wait is limited, because the error at hand is more important.
func (w *waiter) lastLogLines(ctx context.Context, in app.Instance, only func(app.LogLine) bool) []string {
	ctx, stop := context.WithTimeout(ctx, 10*time.Second)
	defer stop()

	var words []string
	container := ""
	lastGUID := cmp.Or(in.LastExit, &app.Exit{}).GUID
	t := client.LogTail{
		Logs:   w.Brain.Logs,
		App:    w.app,
		Filter: app.LogFilter{Indexes: []int{in.Index}},
		Lines:  searchedLogLines,
		Emit: func(l app.LogLine) error {
			if l.Stream == app.Platform || (only != nil && !only(l)) {
				return nil
			}

			isNextAttempt := l.GUID != container
			if isNextAttempt && l.GUID == lastGUID { // the earlier ones have failed in the same way, or are of other versions
				words = nil
			}
			container = l.GUID
			words = append(words, l.Text)
			return nil
		},
		Warn: func(string, ...any) {},
	}

	if only != nil {
		t.Lines = 10_000 // the newest lines may be of the previous container
	}

	err := t.Last(ctx)
	exit := in.LastExit
	mayBeOnTheirWay := exit != nil && (!exit.LogDone || exit.LogSeq > 0) // an exit can be reported before its lines arrive
	for began := time.Now(); err == nil && len(words) == 0 && mayBeOnTheirWay && time.Since(began) < lateLinesTimeout; {
		backoff.Sleep(ctx, TickInterval)
		err = t.Last(ctx)
	}
	if err != nil || len(words) == 0 {
		return nil // not worth a separate error
	}

	lines := []string{fmt.Sprintf("last lines of %s/%d:", w.app, in.Index)}
	for _, line := range excerpt(words) {
		lines = append(lines, "  "+line)
	}
	return lines
}

// adviseLookingAt sets a hint that says where to learn more about an app, unless f has one.
func adviseLookingAt(f *apply.Failure, program, name string) {
	if f.Hint == "" {
		f.Hint = fmt.Sprintf("'%[1]s explain %[2]s' and '%[1]s logs %[2]s' show details", program, name)
		f.HintIsFleeting = true
	}
}

// NoTimeout is the apply.Env.Timeout of commands that wait as long as Docker Compose does. Half of the range leaves room for sums.
const NoTimeout = time.Duration(math.MaxInt64 / 2)
