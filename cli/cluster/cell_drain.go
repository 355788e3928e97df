package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newCellDrain(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	var maxInFlight int
	cmd := &cobra.Command{
		Use:   "drain CELL",
		Short: "Move all instances off a cell and stop scheduling on it",
		Long: `Move all instances off a cell and wait until it is empty. An instance keeps running
until its replacement is healthy. Volumes with snapshots move with their instances, which restart.
Global apps and plain volumes stay. The cell gets no new instances until
'` + st.Program + ` cell undrain'.`,
		Example: st.Program + " cell drain cell-2\n" + st.Program + " cell drain cell-2 --max-in-flight 1 --timeout 30m",
		Args:    cmdutil.RangeArgs(1, 1, "the ID of a CELL"),
	}

	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.Flags().IntVar(&maxInFlight, "max-in-flight", app.DefaultDrainInFlight, "move `N` instances at a time")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if maxInFlight < 1 {
			return cmdutil.UsageError(cmd, "--max-in-flight %d: must be at least 1", maxInFlight)
		}
		if err := w.Check(cmd); err != nil {
			return err
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if err := b.Drain(cmd.Context(), args[0], maxInFlight); err != nil {
			return cellError(st, fmt.Errorf("drain %s: %w", args[0], err))
		}

		d := drainWaiter{st: st, brain: b, cell: args[0], timeout: w.Timeout, statusLine: cmdutil.StatusLine{Screen: st.InfoOutput()}}
		if w.NoWait && *out == cmdutil.AsTable {
			st.Info("Draining %s. '%s cells' shows the progress.", args[0], st.Program)
			return nil
		}
		if w.NoWait {
			return d.done(cmd.Context(), *out)
		}

		deadline := time.Now().Add(w.Timeout)
		if err := d.run(cmd.Context()); err != nil {
			return err
		}
		if err := d.waitForVolumes(cmd.Context(), deadline); err != nil {
			return err
		}
		return d.done(cmd.Context(), *out)
	}
	return cmd
}

func newCellUndrain(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "undrain CELL",
		Short:   "Resume scheduling on a cell",
		Example: st.Program + " cell undrain cell-2",
		Args:    cmdutil.RangeArgs(1, 1, "the ID of a CELL"),
	}

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		if err := b.Undrain(ctx, args[0]); err != nil {
			return cellError(st, fmt.Errorf("undrain %s: %w", args[0], err))
		}
		st.Success(args[0], "%s accepts instances again.", args[0])
		return nil
	})
	return cmd
}

// cellError adds a hint about cells to err, which may be due to a wrong cell ID.
func cellError(st *cmdutil.Streams, err error) error {
	f := &cmdutil.Failure{Code: cmdutil.ExitCode(err), Err: err}
	if code := f.Code; code == cmdutil.ExitCommand {
		f.Hint = "'" + st.Program + " cells' lists the cells"
	}
	f.Hint = cmp.Or(f.Hint, cmdutil.HintFor(err, st.Program))
	return f
}
