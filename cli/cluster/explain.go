package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/diagnose/explain"
)

// explainLogLines is how many log lines are searched for the cause of a problem.
const explainLogLines = 2000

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
		s, err := (&explainer{st, b, explain.Input{Program: st.Program, Now: time.Now()}}).explain(ctx, args[0])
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

// An explainer collects the facts for an explanation.
type explainer struct {
	st    *cmdutil.Streams
	brain *client.Client
	facts explain.Input
}

// explain explains whatever has the name: an app, a cell, a brain, a schedule or a task, in that order.
func (ex *explainer) explain(ctx context.Context, name string) (explain.Explanation, error) {
	name, index, err := splitIndex(name)
	if err != nil {
		return explain.Explanation{}, err
	}

	cells, err := ex.brain.Cells(ctx)
	if err != nil {
		return explain.Explanation{}, err
	}

	for _, c := range cells {
		ex.facts.Cells = append(ex.facts.Cells, c.Cell)
	}
	if ex.facts.Problems, err = ex.brain.Problems(ctx); err != nil {
		return explain.Explanation{}, err
	}

	st, err := ex.brain.App(ctx, ex.st.FullName(name))
	if err == nil {
		return ex.app(ctx, st, index)
	}
	if !errors.Is(err, app.ErrNotFound) {
		return explain.Explanation{}, err
	}
	if ex.facts.Brains, err = ex.brain.Brains(ctx); err != nil {
		return explain.Explanation{}, err
	}
	if s, err := ex.cell(ctx, name); !errors.Is(err, app.ErrNotFound) {
		return s, err
	}
	if slices.ContainsFunc(ex.facts.Brains, func(b app.Brain) bool { return b.Name == name }) {
		return explain.Brain(ex.facts, name), nil
	}
	if sch, err := ex.brain.Schedule(ctx, ex.st.FullName(name)); !errors.Is(err, app.ErrNotFound) {
		return explain.Schedule(ex.facts, sch), err
	}

	task, err := ex.brain.Task(ctx, ex.st.FullName(name))
	if errors.Is(err, app.ErrNotFound) {
		return explain.Explanation{}, &cmdutil.Failure{
			Code: cmdutil.ExitCommand, Err: errors.New("no app, task, schedule or cell has that name"),
			Hint: fmt.Sprintf("'%[1]s list', '%[1]s tasks', '%[1]s schedules' and '%[1]s cells' list the names", ex.st.Program),
		}
	}
	if err != nil {
		return explain.Explanation{}, err
	}
	return ex.task(ctx, task)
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

func (ex *explainer) app(ctx context.Context, st app.Status, index int) (explain.Explanation, error) {
	if index != explain.AnyInstance && !slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Index == index }) {
		return explain.Explanation{}, cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s has no instance %d", st.App.Name, index))
	}
	if err := ex.fetch(ctx, st.App.Name, app.EventQuery{App: st.App.Name}, app.EventQuery{Kind: "cell"}); err != nil {
		return explain.Explanation{}, err
	}

	projects, err := ex.brain.Projects(ctx)
	if i := slices.IndexFunc(projects, func(p app.Project) bool { return p.Name == app.ProjectOf(st.App.Name) }); i >= 0 {
		ex.facts.Project = projects[i]
	}
	if err == nil {
		ex.facts.Apps, err = ex.brain.Apps(ctx)
	}
	if err == nil {
		ex.facts.Requests = map[string][]app.RequestCount{}
		ex.facts.Requests[st.App.Name], err = ex.brain.Requests(ctx, st.App.Name)
	}
	if err == nil && len(st.App.NamedVolumes()) > 0 {
		ex.facts.Volumes, err = ex.brain.Volumes(ctx)
	}
	return explain.App(ex.facts, st, index), err
}

func (ex *explainer) task(ctx context.Context, task app.Task) (explain.Explanation, error) {
	if err := ex.fetch(ctx, task.Name, app.EventQuery{Task: task.Name}); err != nil {
		return explain.Explanation{}, err
	}
	return explain.Task(ex.facts, task), nil
}

// cell returns app.ErrNotFound if there has never been a cell of that name.
func (ex *explainer) cell(ctx context.Context, name string) (explain.Explanation, error) {
	if err := ex.fetch(ctx, "", app.EventQuery{Cell: name}); err != nil {
		return explain.Explanation{}, err
	}

	i := slices.IndexFunc(ex.facts.Cells, func(c app.Cell) bool { return c.ID == name })
	if i < 0 && len(ex.facts.Events) == 0 {
		return explain.Explanation{}, app.ErrNotFound
	}

	c := app.Cell{ID: name}
	if i >= 0 {
		c = ex.facts.Cells[i]
	}

	apps, err := ex.brain.Apps(ctx)
	if err != nil {
		return explain.Explanation{}, err
	}
	return explain.Cell(ex.facts, c, apps), nil
}

// fetch gets events, and the log of an app or task if there is one.
func (ex *explainer) fetch(ctx context.Context, logOf string, queries ...app.EventQuery) error {
	ex.facts.Events = nil
	ex.facts.Logs = nil
	for _, q := range queries {
		q.Limit = client.AllLines
		err := ex.brain.Events(ctx, q, false, func(e app.Event) error {
			if e.Kind != app.EventsLost {
				ex.facts.Events = append(ex.facts.Events, e)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}

	slices.SortFunc(ex.facts.Events, func(a, b app.Event) int { return cmp.Compare(a.Seq, b.Seq) })
	if logOf == "" {
		return nil
	}

	err := ex.brain.Logs(ctx, logOf, api.LogOptions{Lines: explainLogLines}, func(l app.LogLine) error {
		ex.facts.Logs = append(ex.facts.Logs, l)
		return nil
	})
	if errors.Is(err, app.ErrNotFound) {
		return nil // no output yet
	}
	return err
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
