package cluster

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newVolumesFailover(st *cmdutil.Streams) *cobra.Command {
	var cell string
	var force, dryRun bool
	cmd := &cobra.Command{
		Use:   "failover VOLUME…",
		Short: "Switch to the copy of a volume whose cell or disk is lost",
		Long: `Make the newest copy of a volume take over from its lost cell, and start the instances that use it there.
The command first says how much is lost, and asks. Volumes that are used together fail over together.

If the lost cell comes back, what the copy lacked is kept there as a stranded snapshot. It's never merged or
deleted. For a cell that is up and can write to its disk, use 'volume move', which loses nothing.` + volumeArgumentHelp,
		Example: st.Program + " volume failover db\n" + st.Program + " volume failover db/data/0 --dry-run\n" +
			st.Program + " volume failover db/data/0 --to cell-2 --force",
		Args: cmdutil.RangeArgs(1, -1, "at least one VOLUME"),
	}

	cmd.Flags().StringVar(&cell, "to", "", "use the copy on `CELL` (default: the newest)")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "don't ask")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only say what would be lost")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if *out != cmdutil.AsTable && !dryRun {
			return cmdutil.UsageError(cmd, "--output needs --dry-run")
		}

		done := map[string]bool{} // by group
		return eachVolume(st, cmd, names, "failed over", func(c *client.Client, v app.VolumeStatus) error {
			if done[v.Group] {
				return nil
			}

			done[v.Group] = true
			f, err := c.PlanVolumeFailover(cmd.Context(), v.ID, cell)
			if err != nil {
				return err
			}
			if *out != cmdutil.AsTable {
				return out.Encode(st.Out, f)
			}

			fmt.Fprintf(st.Out, "%s can continue with the copy on cell %s. Then %s.\n", keysText(f.Volumes), f.To, f.LossText())
			for _, warning := range f.Warnings {
				st.Warn("%s", warning)
			}

			switch {
			case dryRun:
				return nil
			case force:
			case !st.CanPrompt():
				return &cmdutil.Failure{
					Code: cmdutil.ExitSyntax,
					Err:  errors.New("a failover loses the newest data"),
					Hint: "confirm it with --force",
				}
			case !st.Confirm("Fail over?"):
				return cmdutil.Fail(cmdutil.ExitCommand, errors.New("nothing was changed"))
			}

			if v.Handover.Leased {
				st.Info("Waiting until the lease of cell %s has ended.", f.From)
			}
			if f, err = c.FailOverVolume(cmd.Context(), v.ID, app.VolumeFailoverRequest{Cell: cell, CurrentAt: f.CurrentAt}); err != nil {
				return err
			}

			st.Success(v.VolumeKey.String(), "%s failed over from %s to %s. "+
				"If %[2]s comes back, its newer data is kept as a stranded snapshot.", keysText(f.Volumes), f.From, f.To)
			return nil
		})
	}
	return cmd
}

func keysText(keys []app.VolumeKey) string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = key.String()
	}
	return strings.Join(names, ", ")
}
