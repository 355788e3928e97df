package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newGossip(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "gossip",
		Short:   "Rotate the gossip encryption key",
		Example: st.Program + " cluster gossip rotate",
	}
	cmd.AddCommand(newGossipRotate(st))
	return cmd
}

func newGossipRotate(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "rotate",
		Short: "Rotate the gossip encryption key",
		Long: `Rotate the key that encrypts gossip between nodes.

There is no interruption: all cells get the new key first, then start using it, and
then the old key is dropped. A cell that is offline gets the new key when it returns.`,
		Example: st.Program + " cluster gossip rotate",
		Args:    cmdutil.RangeArgs(0, 0, ""),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
			r, err := c.RotateGossipKey(ctx)
			if err != nil {
				return fmt.Errorf("rotate the gossip key: %w", err)
			}
			st.Info("Gossip key rotated on the brain and %s in %s.", human.Count(len(r.Cells), "cell"), r.Took)
			if len(r.Missing) > 0 {
				st.Warn("%s did not respond and will get the key later: %s", human.Count(len(r.Missing), "cell"), strings.Join(r.Missing, " "))
			}
			return nil
		}),
	}
}
