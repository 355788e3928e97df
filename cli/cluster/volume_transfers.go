package cluster

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newVolumesMove(st *cmdutil.Streams) *cobra.Command {
	var r api.VolumeMoveRequest
	cmd := &cobra.Command{
		Use:   "move VOLUME… --to CELL",
		Short: "Move volumes to another cell",
		Long: `Move volumes to another cell, along with the instances that use them, and their other volumes.
If the move is interrupted, the volumes stay where they were.

A volume with snapshots is copied while it's in use, so its instances only stop for about as long as
a restart takes. The instances of a plain directory are stopped during the whole move.` + volumeArgumentHelp,
		Example: st.Program + " volume move db/data/0 --to cell-2\n" + st.Program + " volume move db --to cell-2",
		Args:    cmdutil.RangeArgs(1, -1, "at least one VOLUME"),
	}

	cmd.Flags().StringVar(&r.Cell, "to", "", "move them to `CELL`")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if r.Cell == "" {
			return cmdutil.UsageError(cmd, "move needs --to CELL")
		}

		moved := map[string]bool{} // by group
		return eachVolume(st, cmd, names, "moved", func(c *client.Client, v app.VolumeStatus) error {
			key := v.VolumeKey.String()
			if v.Cell == r.Cell {
				st.Success(key, "%s is already on %s.", key, v.Cell)
				return nil
			}

			if !moved[v.Group] {
				if err := c.MoveVolume(cmd.Context(), v.ID, r, showVolumeProgress(st, key)); errors.Is(err, app.ErrNotFound) {
					return &cmdutil.Failure{
						Code: cmdutil.ExitCode(err),
						Err:  fmt.Errorf("move %s: %w", key, err),
						Hint: "'" + st.Program + " cells' lists the cells",
					}
				} else if err != nil {
					return fmt.Errorf("move %s: %w", key, err)
				}
				moved[v.Group] = v.Group != ""
			}

			st.Success(key, "%s moved from %s to %s.", key, v.Cell, r.Cell)
			return nil
		})
	}
	return cmd
}

// eachVolume calls do for the volumes that names refer to.
func eachVolume(st *cmdutil.Streams, cmd *cobra.Command, names []string, done string, do func(
	*client.Client, app.VolumeStatus,
) error) error {
	c, err := cmdutil.Client()
	if err != nil {
		return err
	}

	all, err := currentVolumes(cmd.Context(), c)
	if err != nil {
		return err
	}

	chosen, err := findVolumes(st, all, names...)
	if err != nil {
		return err
	}

	b := cmdutil.Batch{St: st, Items: "volumes", Done: done}
	for _, v := range chosen {
		b.Each([]string{v.VolumeKey.String()}, func(string) error { return do(c, v) })
	}
	return b.Outcome(len(chosen))
}

// showVolumeProgress returns a function that shows how far a copy is.
func showVolumeProgress(st *cmdutil.Streams, what string) func(app.VolumeProgress) {
	show := st.TransferProgress(what)
	return func(p app.VolumeProgress) {
		switch {
		case show == nil:
		case p.Backup != nil || p.Cell != "" || p.Complete:
			fmt.Fprint(st.Err, "\r\x1b[K")
		default:
			show(p.Done, max(p.Done, p.Total)) // sizes may be a minute old
		}
	}
}
