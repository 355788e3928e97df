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

func newCellRevoke(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "remove CELL",
		Short: "Remove a cell and revoke its certificate",
		Long: `Remove a cell from the cluster immediately, for example when its machine was lost or
stolen.

The cluster rejects its certificate, excludes it from gossip and starts its
instances on other cells. Containers on the revoked machine keep running until
'lattice down' there. The machine can join again with a new token.`,
		Example: st.Program + " cell remove c2",
		Args:    cmdutil.RangeArgs(1, 1, "the ID of a CELL"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, ids []string) error {
			r, err := c.RevokeCell(ctx, ids[0])
			if err != nil {
				return cellError(st, fmt.Errorf("revoke %s: %w", ids[0], err))
			}
			st.Success(r.Cell, "Cell %s revoked. Its instances move to other cells.", r.Cell)
			if len(r.Tokens) > 0 {
				st.Info("Also revoked: %s that it joined with (%s).", human.Count(len(r.Tokens), "token"), strings.Join(r.Tokens, " "))
			}
			return nil
		}),
	}
}
