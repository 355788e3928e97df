package cluster

import (
	"fmt"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newRebalance(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Rebalance instances across cells",
		Long: `Rebalance instances across cells. This continues after the command has exited.

It first moves instances that violate their app's placement rules. Then it spreads apps more evenly
across zones and cells, and finally it moves instances from the fullest cells
to the emptiest. Each replacement is healthy before the old instance stops, so no
request fails.

A brain with --rebalance does this automatically after a cell has joined, one instance at
a time.`,
		Example: st.Program + " cluster rebalance --dry-run\n" +
			st.Program + " cluster rebalance --max-in-flight 10\n" +
			st.Program + " cluster rebalance --stop",
		Args: cmdutil.RangeArgs(0, 0, ""),
	}

	var dryRun, stop bool
	var maxInFlight int
	fl := cmd.Flags()
	fl.BoolVar(&dryRun, "dry-run", false, "show what would move, without doing it")
	fl.BoolVar(&stop, "stop", false, "stop rebalancing")
	fl.IntVar(&maxInFlight, "max-in-flight", app.DefaultRebalanceInFlight, "move `N` instances at a time")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := cmdutil.MutuallyExclusive(cmd, "dry-run", "stop", "max-in-flight"); err != nil {
			return err
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		switch {
		case stop:
			if err := b.StopRebalance(cmd.Context()); err != nil {
				return fmt.Errorf("stop rebalancing: %w", err)
			}
			st.Info("Rebalancing stopped.")
			if *out == cmdutil.AsTable {
				return nil
			}
			r, err := b.RebalanceStatus(cmd.Context())
			return printMoves(st, *out, r, err, "")
		case dryRun:
			r, err := b.RebalanceStatus(cmd.Context())
			return printMoves(st, *out, r, err, fmt.Sprintf("Nothing was moved. '%s cluster rebalance' moves them.", st.Program))
		}

		r, err := b.Rebalance(cmd.Context(), maxInFlight)
		return printMoves(st, *out, r, err,
			fmt.Sprintf("Moving %d at a time. '%s cluster rebalance --dry-run' shows what is left, '%s cluster rebalance --stop' stops it.",
				maxInFlight, st.Program, st.Program))
	}
	return cmd
}

// printMoves prints the planned moves, followed by next.
func printMoves(st *cmdutil.Streams, out cmdutil.Format, r app.RebalanceStatus, err error, next string) error {
	switch {
	case err != nil:
		return fmt.Errorf("rebalance: %w", err)
	case out != cmdutil.AsTable:
		return out.Encode(st.Out, r)
	case len(r.Moves) == 0 && r.InFlight > 0:
		st.Info("%s moving, and no others need to.", human.Count(r.InFlight, "instance"))
		return nil
	case len(r.Moves) == 0:
		st.Info("Nothing to move: the cells are balanced.")
		return nil
	}

	instance := func(m app.RebalanceMove) string { return fmt.Sprintf("%s/%d", m.App, m.Index) }
	show := func(moves []app.RebalanceMove) *cmdutil.Table {
		var t cmdutil.Table
		t.Header("Instance", "From", "To", "Why")
		for _, m := range moves {
			t.Row(cmdutil.Styled(instance(m), cmdutil.Bold), m.From, m.To, m.Reason)
		}
		return &t
	}

	err = cmdutil.PrintList(st, out, r.Moves, instance, show, "")
	st.Info("%s", next)
	return err
}
