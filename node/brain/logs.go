package brain

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"lattice/app"
	"lattice/logs"
	"lattice/scheduler"
)

// supportLogLines is how many lines of the debug log a support bundle has.
const supportLogLines = 10_000

// logsAPI is the store of logs, with the lines of cells checked against their assignments.
type logsAPI struct {
	*logs.Store
	sched *scheduler.Scheduler
}

func (a logsAPI) AppendFrom(cell string, lines []app.LogLine) error {
	a.sched.CheckLogs(cell, lines)
	return a.Store.AppendFrom(cell, lines)
}

// logSink takes the lines that this process writes itself, and gives them to the leader.
type logSink struct{ b *brain }

func (s logSink) LogCursors(ctx context.Context, guids []string) (map[string]uint64, error) {
	if s.b.leader.Load() == nil {
		return s.b.link.Logs().LogCursors(ctx, guids)
	}
	return s.b.logs.Cursors(guids), nil
}

func (s logSink) SendLogs(ctx context.Context, lines []app.LogLine) error {
	if s.b.leader.Load() == nil {
		return s.b.link.Logs().SendLogs(ctx, lines)
	}
	return s.b.logs.Append(lines)
}

// mayDeferLogs reports whether the cell in this process may leave new lines on its disk for now. They're as safe there as in the
// brain's store on the same machine, unless there are other brains: one of them may lead at any time, and couldn't ask for the lines.
func (b *brain) mayDeferLogs() bool { return b.quorum.Single() && !b.logs.IsFollowed() }

// forgetLogs hides all lines that apps or tasks have written so far.
func (b *brain) forgetLogs(names ...string) {
	b.logs.CatchUp()
	for _, name := range names {
		b.logs.Forget(name)
	}
}

// createApp is Scheduler.Create for an app that must not inherit the lines of an earlier app or task with its name.
func (l *leader) createApp(ctx context.Context, a app.App) (app.App, error) {
	l.logs.CatchUp() // afterwards, it might deliver the new app's first lines
	a, err := l.sched.Create(ctx, a)
	if err == nil {
		l.logs.Forget(a.Name)
	}
	return a, err
}

// checkLogs reports whether lines can be stored, and whether any were lost.
func (b *brain) checkLogs() app.Finding {
	st := b.logs.Stats()
	if pe, ok := errors.AsType[*fs.PathError](st.Err); ok {
		st.Err = pe.Err // the path names an app, and everybody can read this
	}

	switch {
	case st.Err != nil:
		return app.Finding{
			Check:   "logs",
			State:   app.FindingBroken,
			Fix:     "free up space on the brain's disk, or repair it",
			Message: fmt.Sprintf("new lines wait on the cells, because the brain can't write them: %v", st.Err),
		}
	case st.Lost > 0:
		return app.Finding{
			Check:   "logs",
			State:   app.FindingWarning,
			Fix:     "'ltc logs APP --source LOG' shows how many, and why",
			Message: fmt.Sprintf("lines of apps were lost %d times since the start", st.Lost),
		}
	}
	return app.Finding{Check: "logs", State: app.FindingOK, Message: "no lines lost since the start"}
}

// debugLogText returns the latest debug logs of all nodes as text.
func (b *brain) debugLogText(ctx context.Context) []byte {
	var text bytes.Buffer
	lines, err := b.logs.Tail(ctx, app.DebugLogApp, supportLogLines)
	for _, l := range lines {
		fmt.Fprintf(&text, "%s %s %s\n", l.At.UTC().Format(time.RFC3339Nano), l.Source, l.Text)
	}
	if err != nil {
		fmt.Fprintln(&text, err)
	}
	return text.Bytes()
}
