package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/diagnose/explain"
	"lattice/diagnose/gather"
)

func newExplain(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "explain APP[/INDEX] | TASK | SCHEDULE | CELL | BRAIN",
		Aliases: []string{"why"},
		Short:   "Explain the state of an app, task, schedule, cell or brain",
		Long: `Explain why an app, task, schedule, cell or brain is in its current state: what was requested,
where it was placed and why, what happened since, what blocks it now, what keeps failing
in the background, and which command to run next. For an app it picks the instance with
the worst problem, unless you name one with INDEX.`,
		Example: st.Program + " explain web\n" + st.Program + " explain web/2\n" + st.Program + " explain cell-1 -o json",
		Args:    cmdutil.RangeArgs(1, 1, "the name of an app, a task or a cell"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		st.AdviseOn(st.FullName(args[0]))
		s, err := explainName(ctx, st, b, args[0])
		if err != nil {
			return fmt.Errorf("explain %s: %w", args[0], err)
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, s)
		}

		writeStory(st.Out, s, st.Quiet)
		return nil
	})
	return cmd
}

// explainName explains whatever has the name: an app, a cell, a brain, a schedule or a task, in that order.
func explainName(ctx context.Context, st *cmdutil.Streams, brain *client.Client, name string) (explain.Explanation, error) {
	name, index, err := splitIndex(name)
	if err != nil {
		return explain.Explanation{}, err
	}

	ex := gather.Explainer{Brain: brain, Program: st.Program}
	status, err := brain.App(ctx, st.FullName(name))
	if err == nil {
		if index != explain.AnyInstance && !slices.ContainsFunc(status.Instances, func(in app.Instance) bool { return in.Index == index }) {
			return explain.Explanation{}, cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s has no instance %d", status.App.Name, index))
		}
		return ex.App(ctx, status, index)
	}
	if !errors.Is(err, app.ErrNotFound) {
		return explain.Explanation{}, err
	}

	if e, err := ex.Machine(ctx, name); !errors.Is(err, app.ErrNotFound) {
		return e, err
	}
	if e, err := ex.Schedule(ctx, st.FullName(name)); !errors.Is(err, app.ErrNotFound) {
		return e, err
	}
	if e, err := ex.Task(ctx, st.FullName(name)); !errors.Is(err, app.ErrNotFound) {
		return e, err
	}
	return explain.Explanation{}, &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err:  errors.New("no app, task, schedule or cell has that name"),
		Hint: fmt.Sprintf("'%[1]s list', '%[1]s tasks', '%[1]s schedules' and '%[1]s cells' list the names", st.Program),
	}
}

// splitIndex splits NAME/INDEX.
func splitIndex(text string) (name string, index int, err error) {
	name, number, ok := strings.Cut(text, "/")
	if !ok {
		return name, explain.AnyInstance, nil
	}
	if index, err = strconv.Atoi(number); err != nil || index < 0 {
		return "", 0, cmdutil.Fail(cmdutil.ExitSyntax, fmt.Errorf("invalid instance index %q: write APP/INDEX, such as web/0", number))
	}
	return name, index, nil
}

// writeStory prints an explanation for people; with quiet, only its summary.
func writeStory(w *cmdutil.Screen, s explain.Explanation, quiet bool) {
	mark := w.Paint(cmdutil.Red, "✗")
	if s.Healthy {
		mark = w.Paint(cmdutil.Green, "✓")
	}

	fmt.Fprintf(w, "%s  %s %s\n", w.Paint(cmdutil.Bold, s.Subject), mark, w.Sanitize(s.Summary))
	if quiet {
		return
	}
	if len(s.History) > 0 {
		fmt.Fprintf(w, "\n%s\n", w.Paint(cmdutil.Bold, "WHAT HAPPENED"))
	}

	for _, step := range s.History {
		as := map[explain.Outcome]cmdutil.Style{explain.Good: cmdutil.Green, explain.Bad: cmdutil.Red}[step.Outcome]
		fmt.Fprintf(w, "  %s  %s\n", w.Paint(cmdutil.Cyan, step.Time.Local().Format("01/02 15:04:05")), w.Paint(as, w.Sanitize(step.Text)))
		for _, l := range step.Output {
			fmt.Fprintf(w, "    %s %s\n", w.Paint(cmdutil.Gray, "│"), w.Sanitize(l))
		}
	}

	if len(s.Status) > 0 {
		fmt.Fprintf(w, "\n%s\n", w.Paint(cmdutil.Bold, "NOW"))
	}
	for _, l := range s.Status {
		fmt.Fprintf(w, "  %s\n", w.Sanitize(l))
	}

	if len(s.Suggestions) == 0 {
		return
	}

	fmt.Fprintf(w, "\n%s\n", w.Paint(cmdutil.Bold, "WHAT TO DO"))
	for _, a := range s.Suggestions {
		fmt.Fprintf(w, "  %s\n", w.Paint(cmdutil.Cyan, a.Command))
		io.WriteString(w, "      "+a.Effect+"\n")
	}
}
