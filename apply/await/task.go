package await

import (
	"context"
	"errors"
	"sync"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/internal/notify"
)

// LastLinesTimeout is how long the last log lines of a container may take to arrive.
const LastLinesTimeout = 10 * time.Second

// logIdleTimeout is how long there must be no new log lines, if their number isn't known.
const logIdleTimeout = time.Second

// Task passes a task's output to Progress, and returns the finished task once all output has arrived.
func Task(ctx context.Context, e *apply.Env, name string) (app.Task, error) {
	return (&taskFollower{Env: e, name: name}).wait(ctx)
}

type taskFollower struct {
	*apply.Env
	name    string
	newLine notify.Broadcast

	mu         sync.Mutex        // guards what follows
	seen       map[string]uint64 // by container GUID: the sequence number of the last line
	lastLineAt time.Time
}

// wait returns the finished task after all its output was passed on.
func (f *taskFollower) wait(ctx context.Context) (app.Task, error) {
	f.seen = map[string]uint64{}
	f.lastLineAt = time.Now()
	lines, stopLines := context.WithCancel(ctx)
	tailed := make(chan struct{})

	go func() {
		defer close(tailed)
		t := client.LogTail{Logs: f.Brain.Logs, App: f.name, Lines: client.AllLines, Emit: f.printLine, Warn: f.Progress.Warn}
		_ = t.Follow(lines) // watch reports errors
	}()

	t, err := f.watch(ctx)
	if err == nil {
		f.awaitLastLines(ctx, t)
	}

	stopLines()
	<-tailed
	return t, err
}

// watch returns the finished task, and meanwhile prints why the task is waiting.
func (f *taskFollower) watch(ctx context.Context) (t app.Task, err error) {
	told := ""
	outage := client.Outage{}
	err = client.RetryStream(ctx, func(ctx context.Context) error {
		return f.Brain.WatchTask(ctx, f.name, func(now app.Task) error {
			t = now
			outage = client.Outage{}
			if t.State == app.Completed {
				return client.ErrDone
			}
			if why := pendingReason(t); why != "" && why != told {
				told = why
				f.Progress.Info("%s %s", f.name, why)
			}
			return nil
		})
	}, func(err error) {
		if outage.IsNews(err) {
			f.Progress.Warn("connection lost, retrying: %v", err)
		}
	})
	if errors.Is(err, client.ErrDone) {
		return t, nil
	}
	return t, err
}

// pendingReason returns what an unfinished task is waiting for, or "".
func pendingReason(t app.Task) string {
	switch {
	case t.State == app.Pending && !t.RetryAt.IsZero():
		return "is retried: " + t.Reason
	case t.State == app.Pending && t.Reason != "":
		return "is waiting for a cell: " + t.Reason
	case t.Reason != "":
		return "may be lost: " + t.Reason
	case t.Instance != nil && t.Instance.Pull != nil:
		return "is waiting for its image"
	}

	return ""
}

// printLine prints a log line of the task.
func (f *taskFollower) printLine(l app.LogLine) error {
	f.mu.Lock()
	f.seen[l.GUID] = l.Seq
	f.lastLineAt = time.Now()
	f.mu.Unlock()

	f.newLine.Notify()
	switch l.Source {
	case app.SourceLog:
		f.Progress.Warn("%s", l.Text)
	case app.SourceApp:
		return f.Progress.TaskOutput(l)
	}
	return nil
}

// awaitLastLines waits until all output of the task has arrived.
func (f *taskFollower) awaitLastLines(ctx context.Context, t app.Task) {
	ctx, cancel := context.WithTimeout(ctx, LastLinesTimeout)
	defer cancel()

	last := t.LastAttempt()
	if last == nil || last.GUID == "" {
		return // it never ran
	}

	for {
		news := f.newLine.Changed()
		f.mu.Lock()
		seen := f.seen[last.GUID]
		quiet := time.Since(f.lastLineAt)
		f.mu.Unlock()

		known := last.LastLogSeq > 0 || last.ExitCode != nil
		if (known && seen >= last.LastLogSeq) || (!known && quiet >= logIdleTimeout) {
			return
		}

		select {
		case <-news:
		case <-time.After(logIdleTimeout):
		case <-ctx.Done():
			f.Progress.Warn("the last log lines have not arrived yet: '%s logs %s --no-follow' shows them later", f.ProgramName(), f.name)
			return
		}
	}
}

// TaskStopped waits until the container of a cancelled task is gone.
func TaskStopped(ctx context.Context, b *client.Client, name string) error {
	err := client.RetryStream(ctx, func(ctx context.Context) error {
		return b.WatchTask(ctx, name, func(t app.Task) error {
			if t.Instance == nil {
				return client.ErrDone
			}
			return nil
		})
	}, func(error) {})
	if errors.Is(err, client.ErrDone) || errors.Is(err, app.ErrNotFound) {
		return nil
	}
	return err
}
