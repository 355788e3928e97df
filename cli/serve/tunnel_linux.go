package serve

import (
	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
	"lattice/node/cell"
)

// newTunnel returns the command of the service that install adds beside a brain, which may
// not configure the network itself.
func newTunnel(st *cmdutil.Streams) *cobra.Command {
	var f nodeFlags
	var stop bool
	cmd := &cobra.Command{
		Use:    "tunnel",
		Hidden: true,
		Short:  "Start the tunnel between the router of a brain and the cells, or upgrade it",
		Args:   cmdutil.RangeArgs(0, 0, ""),
	}
	f.register(cmd.Flags())
	cmd.Flags().BoolVar(&stop, "stop", false, "stop it")

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := f.read()
		if err != nil {
			return err
		}
		if stop {
			return cell.StopNetd(cmd.Context(), cfg.Brain.Common)
		}

		netd, err := cell.OpenNetd(cfg.Brain.Common, logger(cfg.Brain.Common))
		if err != nil {
			return err
		}

		_, err = netd.Status(cmd.Context())
		return err
	}
	return cmd
}
