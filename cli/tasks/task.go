package tasks

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newTask(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show TASK",
		Short:   "Show a task and its result",
		Long:    "Show a task's state, exit code, result and attempts.",
		Example: st.Program + " task show migrate\n" + st.Program + " task show migrate -o json",
		Args:    cmdutil.RangeArgs(1, 1, "TASK"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		t, err := b.Task(ctx, args[0])
		if err != nil {
			return taskError(st, "task "+args[0], err)
		}

		switch {
		case *out != cmdutil.AsTable:
			return out.Encode(st.Out, t)
		case st.Quiet:
			fmt.Fprintln(st.Out, t.Name)
		default:
			writeTask(st.Out, t, time.Now())
		}
		return nil
	})
	return cmd
}

// taskError returns err with a hint about tasks.
func taskError(st *cmdutil.Streams, what string, err error) error {
	return &cmdutil.Failure{Code: cmdutil.ExitCode(err), Err: fmt.Errorf("%s: %w", what, err), Hint: taskHint(st, err)}
}

// writeTask prints the details of a task.
func writeTask(w *cmdutil.Screen, t app.Task, now time.Time) {
	fmt.Fprintln(w, w.Paint(cmdutil.Bold, t.Name))
	var tb cmdutil.Table
	line := func(name string, value any) { tb.Row("", name, value) }
	line("State", taskState(t))
	if t.Reason != "" {
		line("Reason", t.Reason)
	}
	if t.ExitCode != nil {
		line("Exit code", *t.ExitCode)
	}

	if t.As != "" {
		line("Runs as", t.As)
	}
	line("Image", t.App.Image)
	if len(t.App.Command) > 0 {
		line("Command", human.Command(t.App.Command))
	}
	if t.Cell() != "" {
		line("Cell", t.Cell())
	}

	line("Memory", cmdutil.LimitText(t.App.MemoryMB))
	line("Disk", cmdutil.LimitText(t.App.DiskMB))
	if t.App.PlacementRules.HasAny() {
		line("Rules", t.App.PlacementRules.String())
	}
	if t.Timeout > 0 {
		line("Timeout", t.Timeout)
	}
	if t.Retries > 0 {
		line("Attempts", fmt.Sprintf("%d of %d", len(t.Attempts), t.Retries+1))
	}
	if t.Schedule != "" {
		line("Schedule", t.Schedule)
	}
	if t.CallbackURL != "" {
		line("Callback", callbackText(t))
	}

	line("Created", t.CreatedAt.Local().Format(time.DateTime))
	if !t.StartedAt.IsZero() {
		line("Started", t.StartedAt.Local().Format(time.DateTime))
		line("Took", human.Age(taskDuration(t, now)))
	}
	if t.State == app.Completed {
		line("Kept until", t.ExpiresAt().Local().Format(time.DateTime))
	}

	tb.Write(w)
	if len(t.Attempts) > 1 {
		io.WriteString(w, "\n")
		attemptTable(t, now).Write(w)
	}
	if t.Result != "" {
		fmt.Fprintf(w, "\n%s\n%s", w.Paint(cmdutil.Bold, "Result"), w.Sanitize(t.Result))
		if !strings.HasSuffix(t.Result, "\n") {
			io.WriteString(w, "\n")
		}
	}
}

func callbackText(t app.Task) string {
	switch c := t.Callback; {
	case c == nil:
		return t.CallbackURL
	case c.Delivered:
		return fmt.Sprintf("%s was notified", t.CallbackURL)
	case c.GaveUp:
		return fmt.Sprintf("%s could not be notified in %d attempts: %s", t.CallbackURL, c.Attempts, c.Reason)
	case c.Attempts == 0:
		return t.CallbackURL + " is being notified"
	default:
		return fmt.Sprintf("%s could not be notified yet, %d attempts: %s", t.CallbackURL, c.Attempts, c.Reason)
	}
}

func attemptTable(t app.Task, now time.Time) *cmdutil.Table {
	var tb cmdutil.Table
	tb.Header("Attempt", "Cell", "Started", "Took", "Exit", "Reason")
	for i, a := range t.Attempts {
		end := a.EndedAt
		if end.IsZero() {
			end = now
		}
		took := "-"
		if !a.StartedAt.IsZero() {
			took = human.Age(end.Sub(a.StartedAt))
		}
		tb.Row(i+1, a.Cell, a.At.Local().Format(time.DateTime), took, exitText(a.ExitCode), cmdutil.OrDash(a.Reason))
	}

	return &tb
}

func exitText(code *int) string {
	if code == nil {
		return "-"
	}
	return fmt.Sprint(*code)
}

// taskDuration returns the duration of the last attempt so far.
func taskDuration(t app.Task, now time.Time) time.Duration {
	if last := t.LastAttempt(); last != nil && !last.EndedAt.IsZero() {
		return last.EndedAt.Sub(last.StartedAt)
	}
	return now.Sub(t.StartedAt)
}

// taskState returns the state of a task, green if it succeeded.
func taskState(t app.Task) cmdutil.Field {
	text := t.State.Text()
	switch {
	case t.Cancelled:
		text = "CANCELLED"
	case t.Failed:
		text = "FAILED"
	}

	if t.State == app.Completed && t.Instance != nil {
		text += ", stopping its container"
	}

	switch {
	case t.Failed:
		return cmdutil.Styled(text, cmdutil.Red)
	case t.State == app.Completed:
		return cmdutil.Styled(text, cmdutil.Green)
	}
	return cmdutil.Styled(text, cmdutil.Yellow)
}
