//go:build !linux

package serve

import (
	"github.com/spf13/cobra"

	"lattice/cli/cluster"
	"lattice/cli/cmdutil"
)

// Commands returns only the commands that manage cells remotely: brains and
// cells run on Linux.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	cell := &cobra.Command{
		Use:   "cell",
		Short: "Manage cells",
		Args:  cmdutil.OnlySubcommands,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cell.AddCommand(cluster.CellCommands(st)...)
	return []*cobra.Command{cell}
}
