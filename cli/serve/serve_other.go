//go:build !linux

package serve

import (
	"github.com/spf13/cobra"

	"lattice/cli/cluster"
	"lattice/cli/cmdutil"
)

// Commands returns only the commands that manage cells and brains remotely, because those run on Linux.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	cell := &cobra.Command{Use: "cell", Aliases: []string{"ce"}, Short: "Manage the cells", Example: st.Program + " cell list"}
	cell.AddCommand(cluster.CellCommands(st)...)

	brain := &cobra.Command{Use: "brain", Short: "Manage the brains", Example: st.Program + " brain list"}
	brain.AddCommand(cluster.BrainCommands(st)...)
	return []*cobra.Command{cell, brain}
}
