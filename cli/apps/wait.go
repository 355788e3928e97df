package apps

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

const (
	shownLogLines    = 5   // log lines shown of a crashed instance
	searchedLogLines = 100 // log lines searched for them
)

// A waiter waits until an app meets a condition, and shows the app's state changes and
// logs meanwhile.
type waiter struct {
	st        *cmdutil.Streams
	brain     *client.Client
	app       string
	timeout   time.Duration
	createdAt time.Time  // creation time of a new app; ignore what a deleted app of the same name did before
	before    app.Status // status before the change, so that fast changes are reported; zero: unknown
	condition condition  // what to wait for; nil: a readyCondition
}

// A condition is what a waiter waits for.
type condition interface {
	// check reports whether s meets the condition. An error means that it never will
	// without the user's help.
	check(s app.Status, now time.Time) (done bool, err error)

	// timeoutError returns the error to report if the condition was not met in time.
	timeoutError(s app.Status, timeout time.Duration, now time.Time) *cmdutil.Failure

	// crashedInstance returns the instance whose last log lines explain the failure, and a
	// filter for them; nil accepts all.
	crashedInstance(s app.Status) (in app.Instance, lines func(app.LogLine) bool, ok bool)

	// addAdvice adds to a failure what happens to the app now, and what the user can do.
	addAdvice(f *cmdutil.Failure, program, name string)

	// interruptedText tells a user who pressed Ctrl-C what happens to the app now.
	interruptedText(program, name string) string
}

// run waits for the condition and returns the app's last status. The app is never
// rolled back or removed by this, whatever the result.
func (w *waiter) run(ctx context.Context) (app.Status, error) {
	during, stop := context.WithTimeout(ctx, w.timeout)
	statuses, lines, ended := make(chan app.Status), make(chan app.LogLine), make(chan error, 1)
	warnings := make(chan string)
	warn := func(format string, args ...any) { client.SendTo(during, warnings, fmt.Sprintf(format, args...)) }
	p := newProgress(w.st.InfoOutput(), w.st.Program)
	p.newApp = !w.createdAt.IsZero()
	if w.before.App.Name != "" {
		p.update(w.before)
	}
	var streams sync.WaitGroup
	streams.Go(func() { ended <- w.watchStatus(during, statuses, warn) })
	streams.Go(func() { w.tailLogs(during, lines, warn) })
	defer streams.Wait()
	defer stop()
	defer p.Clear()

	tick := time.NewTicker(cmdutil.PollInterval)
	defer tick.Stop()
	if w.condition == nil {
		w.condition = &readyCondition{newApp: !w.createdAt.IsZero()}
	}
	var s app.Status
	known := false
	for {
		select {
		case s = <-statuses:
			known = true
			p.update(s)
		case l := <-lines:
			p.log(l)
			continue
		case text := <-warnings:
			p.warn(text)
			continue
		case <-tick.C:
			p.tick(time.Now())
		case err := <-ended:
			return s, w.watchError(ctx, s, err)
		}
		if !known {
			continue
		}
		if done, err := w.condition.check(s, time.Now()); done || err != nil {
			return s, w.addCause(ctx, s, err)
		}
	}
}

// watchStatus sends the app's status to to whenever it changes.
func (w *waiter) watchStatus(ctx context.Context, to chan<- app.Status, warn func(string, ...any)) error {
	told := false
	return client.RetryStream(ctx, func(ctx context.Context) error {
		return w.brain.WatchApp(ctx, w.app, func(s app.Status) error {
			told = false
			return client.SendTo(ctx, to, s)
		})
	}, func(err error) {
		if !told {
			warn("lost the connection, trying again: %v", err)
		}
		told = true
	})
}

// tailLogs sends the app's log lines to to. Errors don't stop the waiting.
func (w *waiter) tailLogs(ctx context.Context, to chan<- app.LogLine, warn func(string, ...any)) {
	t := client.LogTail{
		Logs: w.brain.Logs, App: w.app,
		Emit: func(l app.LogLine) error {
			if !fromApp(l) {
				return nil // state changes are reported from the status
			}
			return client.SendTo(ctx, to, l)
		},
		Warn: func(string, ...any) {}, // watchStatus warns
	}
	if !w.createdAt.IsZero() {
		t.Lines, t.From, t.All = client.AllLines, w.createdAt, true
	}
	if err := t.Follow(ctx); ctx.Err() == nil {
		warn("no log lines: %v", err)
	}
}

// watchError returns the error for a watch that ended before the condition was met: a
// timeout, Ctrl-C, or a removed app.
func (w *waiter) watchError(ctx context.Context, s app.Status, err error) error {
	switch {
	case ctx.Err() != nil:
		w.st.Info("\n%s", w.condition.interruptedText(w.st.Program, w.app))
		return ctx.Err()
	case errors.Is(err, app.ErrNotFound):
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s was removed in the meantime", w.app))
	case !errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("watch %s: %w", w.app, err)
	case s.App.Name == "":
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("got no status of %s within %v", w.app, w.timeout))
	}
	return w.addCause(ctx, s, w.condition.timeoutError(s, w.timeout, time.Now()))
}

// addCause adds the last log lines of a crashed instance to a failure, and what happens to
// the app now.
func (w *waiter) addCause(ctx context.Context, s app.Status, err error) error {
	var f *cmdutil.Failure
	if !errors.As(err, &f) {
		return err
	}
	if in, lines, ok := w.condition.crashedInstance(s); ok {
		f.Details = append(f.Details, w.lastLogLines(ctx, in, lines)...)
	}
	w.condition.addAdvice(f, w.st.Program, w.app)
	return f
}

// lastLogLines returns the last log lines of in that pass the filter only, which may be
// nil. It gives up quickly, because the error at hand is more important.
func (w *waiter) lastLogLines(ctx context.Context, in app.Instance, only func(app.LogLine) bool) []string {
	ctx, stop := context.WithTimeout(ctx, 2*time.Second)
	defer stop()
	var words []string
	t := client.LogTail{
		Logs: w.brain.Logs, App: w.app, Filter: app.LogFilter{Indexes: []int{in.Index}}, Lines: searchedLogLines,
		Emit: func(l app.LogLine) error {
			if fromApp(l) && (only == nil || only(l)) {
				words = append(words, "  "+l.Text)
			}
			return nil
		},
		Warn: func(string, ...any) {},
	}
	if only != nil {
		t.Lines = 10_000 // the newest lines may be of the previous container
	}
	if err := t.Last(ctx); err != nil || len(words) == 0 {
		return nil // not worth an error of its own
	}
	words = words[max(0, len(words)-shownLogLines):]
	return append([]string{fmt.Sprintf("last lines of %s/%d:", w.app, in.Index)}, words...)
}

// fromApp reports whether l was printed by the app itself.
func fromApp(l app.LogLine) bool { return l.Stream != app.Platform }
