package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/internal/notify"
)

const (
	exitNoCode = 125 // the task failed without an exit code

	lastLinesTimeout = 10 * time.Second // for the last log lines to arrive
	logIdleTimeout   = time.Second      // without new log lines, if their number isn't known
	CleanupTimeout   = 10 * time.Second
)

func newRun(st *cmdutil.Streams) *cobra.Command {
	var f taskFlags
	var detach, remove bool
	cmd := &cobra.Command{
		Use:     "run IMAGE [-- COMMAND ARGS…]",
		GroupID: cmdutil.GroupTasks,
		Short:   "Run an image once as a task",
		Long: `Run an image once as a task: print its output and exit with its exit code, or with 125 if
it failed without one, for example because of a timeout or a lost cell.

A task is started at most once, unless --retries is given. If you leave with Ctrl-C, it
keeps running, unless you use --rm.`,
		Example: st.Program + " run lattice/hello -- /bin/hello task\n" +
			st.Program + " run alpine --rm -e GREETING=hello -- sh -c 'echo $GREETING'\n" +
			st.Program + " run team/migrate:v7 --name migrate --detach --timeout 10m --retries 2",
		DisableFlagsInUseLine: true,
		Args:                  cmdutil.ImageArgs(1, "IMAGE"),
	}
	f.register(cmd)
	cmd.Flags().StringVar(&f.name, "name", "", "`NAME` of the task [derived from the image]")
	cmd.Flags().BoolVar(&detach, "detach", false, "print the task's name and exit without waiting")
	cmd.Flags().BoolVar(&remove, "rm", false, "delete the task when it ends, and cancel it on Ctrl-C")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := cmdutil.MutuallyExclusive(cmd, "detach", "rm"); err != nil {
			return err
		}
		f.name = st.FullName(cmp.Or(f.name, app.TaskName(args[0])))
		ctx, b, t, err := f.prepare(cmd, st, args[0], args[1:])
		if err != nil {
			return err
		}
		if t, err = b.CreateTask(ctx, t); err != nil {
			return fmt.Errorf("run %s: %w", args[0], err)
		}
		if detach {
			return printSubmitted(st, t, *out)
		}
		r := TaskFollower{St: st, Brain: b, Name: t.Name, Out: *out, remove: remove}
		return r.run(cmd.Context())
	}
	return cmd
}

// printSubmitted prints the name of a task that runs in the background.
func printSubmitted(st *cmdutil.Streams, t app.Task, out cmdutil.Format) error {
	if out != cmdutil.AsTable {
		return out.Encode(st.Out, t)
	}
	fmt.Fprintln(st.Out, t.Name)
	st.Info("'%[1]s task %[2]s' shows its state, '%[1]s logs %[2]s' its output.", st.Program, t.Name)
	return nil
}

// A TaskFollower prints the output of a task until it ends.
type TaskFollower struct {
	St     *cmdutil.Streams
	Brain  *client.Client
	Name   string
	Out    cmdutil.Format
	remove bool

	newLine notify.Broadcast

	mu         sync.Mutex // guards what follows
	seen       map[string]uint64
	lastLineAt time.Time // when the last line arrived
}

// run follows the task to its end and returns its result as an error.
func (r *TaskFollower) run(ctx context.Context) error {
	t, err := r.Wait(ctx)
	if ctx.Err() != nil {
		r.interrupted(context.WithoutCancel(ctx))
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("run %s: %w", r.Name, err)
	}
	return r.finished(ctx, t)
}

// Wait returns the finished task after all its output was printed.
func (r *TaskFollower) Wait(ctx context.Context) (app.Task, error) {
	r.seen, r.lastLineAt = map[string]uint64{}, time.Now()
	lines, stopLines := context.WithCancel(ctx)
	tailed := make(chan struct{})
	go func() {
		defer close(tailed)
		t := client.LogTail{Logs: r.Brain.Logs, App: r.Name, Lines: client.AllLines, Emit: r.printLine, Warn: r.St.Warn}
		_ = t.Follow(lines) // watch reports errors
	}()
	t, err := r.watch(ctx)
	if err == nil {
		r.awaitLastLines(ctx, t)
	}
	stopLines()
	<-tailed
	return t, err
}

var errEnded = errors.New("ended")

// watch returns the finished task, and prints what it is waiting for until then.
func (r *TaskFollower) watch(ctx context.Context) (t app.Task, err error) {
	told := ""
	err = client.RetryStream(ctx, func(ctx context.Context) error {
		err := r.Brain.WatchTask(ctx, r.Name, func(now app.Task) error {
			if t = now; t.State == app.Completed {
				return errEnded
			}
			if why := pendingReason(t); why != "" && why != told {
				told = why
				r.St.Info("%s %s", r.Name, why)
			}
			return nil
		})
		if errors.Is(err, errEnded) {
			return client.ErrDone
		}
		return err
	}, func(err error) { r.St.Warn("connection lost, retrying: %v", err) })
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
func (r *TaskFollower) printLine(l app.LogLine) error {
	r.mu.Lock()
	r.seen[l.GUID], r.lastLineAt = l.Seq, time.Now()
	r.mu.Unlock()
	r.newLine.Notify()
	to := r.St.Out
	switch {
	case l.Source == app.SourceLog:
		r.St.Warn("%s", l.Text)
		return nil
	case l.Source != app.SourceApp:
		return nil
	case l.Stream == app.Stderr || r.Out != cmdutil.AsTable:
		to = r.St.Err
	}
	text := l.Text
	if !l.Partial {
		text += "\n"
	}
	_, err := io.WriteString(to, text)
	return err
}

// awaitLastLines waits until all output of the task has arrived.
func (r *TaskFollower) awaitLastLines(ctx context.Context, t app.Task) {
	ctx, cancel := context.WithTimeout(ctx, lastLinesTimeout)
	defer cancel()
	last := t.LastAttempt()
	if last == nil || last.GUID == "" {
		return // it never ran
	}
	for {
		news := r.newLine.Changed()
		r.mu.Lock()
		seen, quiet := r.seen[last.GUID], time.Since(r.lastLineAt)
		r.mu.Unlock()
		known := last.LastLogSeq > 0 || last.ExitCode != nil
		if known && seen >= last.LastLogSeq || !known && quiet >= logIdleTimeout {
			return
		}
		select {
		case <-news:
		case <-time.After(logIdleTimeout):
		case <-ctx.Done():
			r.St.Warn("the last log lines have not arrived yet: '%s logs %s' shows them later", r.St.Program, r.Name)
			return
		}
	}
}

// interrupted handles Ctrl-C: the task keeps running, or is deleted with --rm.
func (r *TaskFollower) interrupted(ctx context.Context) {
	if !r.remove {
		r.St.Info("\n%[2]s keeps running. '%[1]s logs %[2]s' shows its output, '%[1]s cancel-task %[2]s' cancels it.", r.St.Program, r.Name)
		return
	}
	r.delete(ctx)
}

// finished returns the task's result as an error with its exit code.
func (r *TaskFollower) finished(ctx context.Context, t app.Task) error {
	if r.Out != cmdutil.AsTable {
		if err := r.Out.Encode(r.St.Out, t); err != nil {
			return err
		}
	}
	if r.remove {
		r.delete(ctx)
	}
	if !t.Failed {
		return nil
	}
	code := exitNoCode
	if t.ExitCode != nil && *t.ExitCode != 0 {
		code = *t.ExitCode
	}
	return &cmdutil.Failure{Code: code, Err: fmt.Errorf("%s failed: %s", t.Name, t.Reason), Hint: r.hint()}
}

func (r *TaskFollower) hint() string {
	if r.remove {
		return ""
	}
	return "'" + r.St.Program + " explain " + r.Name + "' shows details"
}

func (r *TaskFollower) delete(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, CleanupTimeout)
	defer cancel()
	if err := r.Brain.DeleteTask(ctx, r.Name); err != nil && !errors.Is(err, app.ErrNotFound) {
		r.St.Warn("could not delete %s: %v", r.Name, err)
	}
}
