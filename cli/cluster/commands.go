package cluster

import (
	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// Commands returns the commands for volumes, users and the cluster as a whole.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{
		newCluster(st), newVisualize(st), newVolumes(st), newToken(st), newUser(st),
		newEvents(st), newExplain(st), newDoctor(st), newTest(st), newAlert(st),
	}
}

// CellCommands returns the subcommands of 'cell' that work on every system.
func CellCommands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{newCells(st), newCellToken(st), newCellDrain(st), newCellUndrain(st), newCellRevoke(st)}
}

// BrainCommands returns the subcommands of 'brain' that work on every system.
func BrainCommands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{newBrains(st), newBrainToken(st), newBrainsRemove(st)}
}

// DomainCommands returns the subcommands of 'domain' that concern the whole cluster.
func DomainCommands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{newInternalDomain(st), newCA(st)}
}

func newCluster(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cluster",
		Short:   "Change the cluster's domain and ACME settings, and maintain it",
		Example: st.Program + " cluster show\n" + st.Program + " cluster set --domain apps.example.com\n" + st.Program + " cluster rebalance",
	}
	cmd.AddCommand(newClusterShow(st), newClusterSet(st), newRebalance(st), newSimulate(st))
	cmd.AddCommand(newFeature(st), newGossip(st), newSupportBundle(st))
	return cmd
}
