package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/cli/tui"
)

func newVisualize(st *cmdutil.Streams) *cobra.Command {
	var rate time.Duration
	var graphical bool
	cmd := &cobra.Command{
		Use:     "visualize",
		Aliases: []string{"vz"},
		Short:   "Show how instances are spread across cells",
		Long: "Show how instances are spread across cells, one dot per instance: green is running, yellow starting, red crashed.\n" +
			"--graphical shows the cells as boxes on the whole terminal and keeps them updated.",
		Example: st.Program + " visualize\n" + st.Program + " visualize --rate 1s\n" + st.Program + " visualize --graphical",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().DurationVarP(&rate, "rate", "r", 0, "refresh every `DURATION` on a terminal")
	cmd.Flags().BoolVarP(&graphical, "graphical", "g", false, "show a live view on the whole terminal")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if rate < 0 || (0 < rate && rate < cmdutil.MinRefresh) {
			return cmdutil.UsageError(cmd, "--rate %v: must be at least %v", rate, cmdutil.MinRefresh)
		}
		if graphical && !st.Out.TTY {
			return cmdutil.Fail(cmdutil.ExitSyntax, errors.New("visualize --graphical needs a terminal as its output"))
		}

		b, err := cmdutil.Client()
		switch {
		case err != nil:
			return err
		case graphical:
			return tui.Cluster(cmd.Context(), b, st.In, st.Out.W)
		}

		show := func(ctx context.Context, s *cmdutil.Screen) error { return visualize(ctx, b, s, st.Quiet) }
		if rate == 0 || !st.Out.TTY {
			return show(cmd.Context(), st.Out)
		}
		return cmdutil.Redraw(cmd.Context(), st.Out, rate, show)
	}
	return cmd
}

// visualize prints a line of dots for each cell.
func visualize(ctx context.Context, b *client.Client, s *cmdutil.Screen, quiet bool) error {
	apps, err := b.Apps(ctx)
	if err != nil {
		return fmt.Errorf("visualize: %w", err)
	}

	cells, err := b.Cells(ctx)
	if err != nil {
		return fmt.Errorf("visualize: %w", err)
	}
	if !quiet {
		fmt.Fprintln(s, s.Paint(cmdutil.Bold, "Distribution"))
	}
	writeDots(s, apps, cells)
	return nil
}

func writeDots(s *cmdutil.Screen, apps []app.Status, cells []api.CellStatus) {
	var t cmdutil.Table
	on := map[string][]app.Instance{}
	for _, a := range apps {
		for _, in := range a.Instances {
			if in.State != app.Completed {
				on[in.Cell] = append(on[in.Cell], in)
			}
		}
	}

	waiting := on[""]
	delete(on, "")
	for _, c := range cells {
		t.Row(cmdutil.Styled(c.ID, cmdutil.Bold), cellState(c.Cell), dots(s, on[c.ID]))
		delete(on, c.ID)
	}

	for _, id := range slices.Sorted(maps.Keys(on)) {
		t.Row(cmdutil.Styled(id, cmdutil.Bold), cmdutil.Styled("MISSING", cmdutil.Red), dots(s, on[id]))
	}
	if len(waiting) > 0 {
		t.Row(cmdutil.Styled("no cell", cmdutil.Bold), "", dots(s, waiting))
	}
	t.Write(s)
}

// dots returns a dot for each instance, sorted by state and app.
func dots(s *cmdutil.Screen, all []app.Instance) string {
	if len(all) == 0 {
		return s.Paint(cmdutil.Red, "empty")
	}

	rank := func(in app.Instance) int {
		return slices.Index([]app.State{app.Running, app.Claimed, app.Unclaimed, app.Crashed}, in.State)
	}
	slices.SortFunc(all, func(a, b app.Instance) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a.App, b.App), cmp.Compare(a.Index, b.Index))
	})
	var text strings.Builder
	for _, in := range all {
		switch {
		case in.Asleep():
			text.WriteString(s.Paint(cmdutil.Cyan, "•"))
		case in.Started():
			text.WriteString(s.Paint(cmdutil.Green, "•"))
		case in.State == app.Crashed:
			text.WriteString(s.Paint(cmdutil.Red, "×"))
		default:
			text.WriteString(s.Paint(cmdutil.Yellow, "•"))
		}
	}

	return text.String()
}
