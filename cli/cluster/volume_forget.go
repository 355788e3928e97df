package cluster

import (
	"cmp"
	"fmt"
	"path"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newVolumesForget(st *cmdutil.Streams) *cobra.Command {
	var cell string
	cmd := &cobra.Command{
		Use:   "forget PATH --cell CELL",
		Short: "Let apps leave the machine that has their host path",
		Long: `An app that writes to a host path, such as /srv/db, only runs on the cell where its project first
wrote there. This command ends that for PATH and everything below it. Use it after you have copied
the directory to another machine, or when the cell is lost for good.

No file is deleted or copied. An app that then starts on another cell gets whatever that machine
has at PATH, which may be nothing.`,
		Example: st.Program + " volume forget /srv/db --cell cell-2 --project shop",
		Args:    cmdutil.RangeArgs(1, 1, "PATH"),
	}

	cmd.Flags().StringVar(&cell, "cell", "", "the `CELL` that has the data now")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cell == "" || !path.IsAbs(args[0]) {
			return cmdutil.UsageError(cmd, "forget needs an absolute PATH and --cell CELL")
		}
		c, err := cmdutil.Client()
		if err != nil {
			return err
		}

		project := cmp.Or(st.ProjectHere(), app.DefaultProject)
		r := api.ForgetPathRequest{Path: path.Clean(args[0]), Cell: cell}
		if err := c.ForgetHostPath(cmd.Context(), project, r); err != nil {
			return fmt.Errorf("forget %s: %w", r.Path, err)
		}
		st.Success(r.Path, "Apps of project %s that use %s may now start on other cells. The files stay on %s.", project, r.Path, cell)
		return nil
	}
	return cmd
}
