package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newEvents(st *cmdutil.Streams) *cobra.Command {
	q := app.EventQuery{}
	follow := false
	cmd := &cobra.Command{
		Use:     "events [APP]",
		Aliases: []string{"ev"},
		Short:   "List events in the cluster",
		Long: `List events in the cluster, oldest first: changes and who made them, where instances
were placed and why, crashes, and cells that joined or left. The brain keeps the last
10,000 events.`,
		Example: st.Program + " events\n" +
			st.Program + " events web -n -1\n" +
			st.Program + " events --cell cell-2 -f\n" +
			st.Program + " events --kind instance.crashed,cell -o json",
		Args: cmdutil.RangeArgs(0, 1, "APP"),
	}

	cmd.Flags().StringVar(&q.Cell, "cell", "", "only show events for `CELL`")
	cmd.Flags().StringVar(&q.Task, "task", "", "only show events for `TASK`")
	cmd.Flags().StringVar(&q.Kind, "kind", "", "only show these `KINDS`, separated by commas, such as instance.crashed or cell")
	cmd.Flags().IntVarP(&q.Limit, "lines", "n", 100, "start with the last `N` events; -1 for all")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until Ctrl-C")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if q.Limit < client.AllLines {
			return cmdutil.UsageError(cmd, "--lines %d: must be 0 or more, or -1 for all", q.Limit)
		}
		if len(args) > 0 {
			q.App = args[0]
		}
		if q.App == "" && q.Task == "" {
			if p := st.ListedProject(); p != "" {
				q.Projects = []string{p}
			}
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		show := eventPrinter(st, *out)
		if err := checkEventQuery(cmd.Context(), b, q); err != nil {
			return fmt.Errorf("events: %w", err)
		}
		if follow {
			err = followEvents(cmd.Context(), st, q, b.Events, show)
		} else {
			err = b.Events(cmd.Context(), q, false, show)
		}
		if err != nil {
			return fmt.Errorf("events: %w", err)
		}
		return nil
	}
	return cmd
}

// checkEventQuery returns an error if events of an app, task or cell are asked for that doesn't exist
// and never did.
func checkEventQuery(ctx context.Context, b *client.Client, q app.EventQuery) (err error) {
	switch {
	case q.App != "":
		_, err = b.App(ctx, q.App)
	case q.Task != "":
		if _, err = b.Task(ctx, q.Task); errors.Is(err, app.ErrNotFound) {
			if _, scheduleErr := b.Schedule(ctx, q.Task); scheduleErr == nil {
				return nil
			}
		}
	case q.Cell != "":
		err = checkCell(ctx, b, q.Cell)
	default:
		err = b.CheckLeader(ctx)
	}
	if !errors.Is(err, app.ErrNotFound) {
		return err
	}

	past := app.EventQuery{App: q.App, Task: q.Task, Cell: q.Cell, Limit: 1}
	streamErr := b.Events(ctx, past, false, func(e app.Event) error {
		if e.Kind != app.EventsLost {
			err = nil
		}
		return nil
	})
	return cmp.Or(err, streamErr)
}

// checkCell returns app.ErrNotFound if there is no such cell.
func checkCell(ctx context.Context, b *client.Client, id string) error {
	cells, err := b.Cells(ctx)
	if err == nil && !slices.ContainsFunc(cells, func(c api.CellStatus) bool { return c.ID == id }) {
		err = &cmdutil.Failure{
			Code: cmdutil.ExitCommand,
			Err:  fmt.Errorf("cell %q %w", id, app.ErrNotFound),
			Hint: "'" + cmdutil.ClientProgram() + " cells' lists the cells",
		}
	}
	return err
}

// followEvents prints each event once, and reconnects when the connection breaks.
func followEvents(ctx context.Context, st *cmdutil.Streams, q app.EventQuery,
	events func(context.Context, app.EventQuery, bool, func(app.Event) error) error, show func(app.Event) error,
) error {
	var outage client.Outage
	return client.RetryStream(ctx, func(ctx context.Context) error {
		return events(ctx, q, true, func(e app.Event) error {
			q.Since = e.Seq
			q.Limit = client.AllLines
			outage = client.Outage{}
			return show(e)
		})
	}, func(err error) {
		if outage.IsNews(err) {
			st.Warn("connection lost, retrying: %v", err)
		}
	})
}

// eventPrinter returns a function that prints events to st.out.
func eventPrinter(st *cmdutil.Streams, f cmdutil.Format) func(app.Event) error {
	return cmdutil.StreamPrinter(st.Out, f, func(e app.Event) string {
		if st.Quiet {
			return strings.TrimSpace(e.Kind + " " + eventSubject(e))
		}
		return eventText(st.Out, e)
	})
}

// eventText formats e as MM/DD hh:mm:ss KIND SUBJECT: message, in local time.
func eventText(s *cmdutil.Screen, e app.Event) string {
	text := fmt.Sprintf("%s %s", s.Paint(cmdutil.Cyan, e.At.Local().Format("01/02 15:04:05")), s.Paint(eventStyle(e.Kind), e.Kind))
	if about := eventSubject(e); about != "" {
		text += " " + about
	}
	if e.Message != "" {
		text += ": " + s.Sanitize(e.Message)
	}
	if e.Actor != "" {
		text += " " + s.Paint(cmdutil.Gray, "(by "+s.Sanitize(e.Actor)+")")
	}
	return text
}

// eventSubject returns what e is about, such as "web/0 on cell-1".
func eventSubject(e app.Event) string {
	switch name := e.App + e.Task; {
	case e.App != "" && e.Index != app.NoIndex:
		return subjectOn(fmt.Sprintf("%s/%d", e.App, e.Index), e.Cell)
	case name != "":
		return subjectOn(name, e.Cell)
	}
	return e.Cell
}

func subjectOn(name, cell string) string {
	if cell == "" {
		return name
	}
	return name + " on " + cell
}

// eventStyle returns a colour by severity.
func eventStyle(kind string) cmdutil.Style {
	switch kind {
	case app.EventInstanceCrashed, app.EventInstanceRefused, app.EventRolloutFailed,
		app.EventCellDead, app.EventTaskFailed, app.EventTaskRefused, app.EventsLost:
		return cmdutil.Red
	case app.EventInstanceUnready, app.EventInstanceKilled, app.EventInstanceCut, app.EventTaskKilled,
		app.EventCellSuspect, app.EventCellSlow, app.EventCellFlapping, app.EventCellDraining,
		app.EventCellRevoked, app.EventRolloutPaused, app.EventInstanceDropped:
		return cmdutil.Yellow
	case app.EventInstanceRunning, app.EventInstanceReady, app.EventCellJoined,
		app.EventCellBack, app.EventRolloutDone, app.EventTaskSucceeded:
		return cmdutil.Green
	}

	return cmdutil.Plain
}
