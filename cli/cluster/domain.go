package cluster

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/cli/cmdutil"
)

func newInternalDomain(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "internal",
		Short: "Let apps reach each other through your own domains",
		Long: `Let apps reach each other through your own domains. Inside containers, all names under the
cluster's domain resolve to the routers. Names in a domain that you add do too, if an app has a
route for them. All other names resolve as they do on the host. If a user who is limited to
projects adds a route, it only affects name resolution in that project.

To let such users add routes in the domain, use 'project add-domain'.`,
		Example: st.Program + " domain internal add example.com\n" + st.Program + " domain internal list",
	}

	cmd.AddCommand(
		&cobra.Command{
			Use:     "add DOMAIN",
			Short:   "Add a domain",
			Example: st.Program + " domain internal add example.com",
			Args:    cmdutil.RangeArgs(1, 1, "DOMAIN"),
			RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
				if err := c.AddDomain(ctx, args[0]); err != nil {
					return fmt.Errorf("add the domain: %w", err)
				}
				st.Info("Inside containers, names of apps in %s resolve to the routers.", args[0])
				return nil
			}),
		},
		cmdutil.ListCommand(st, &cobra.Command{
			Use:     "list",
			Short:   "List the internal domains",
			Example: st.Program + " domain internal list",
		}, cmdutil.List[string]{
			Items: "domains",
			Fetch: (*client.Client).Domains,
			None:  "No domains added.",
			Name:  func(d string) string { return d },
			Table: func(all []string) *cmdutil.Table {
				var t cmdutil.Table
				t.Header("Domain")
				for _, d := range all {
					t.Row(d)
				}
				return &t
			},
		}),
		&cobra.Command{
			Use:     "remove DOMAIN…",
			Short:   "Remove domains",
			Example: st.Program + " domain internal remove example.com",
			Args:    cmdutil.RangeArgs(1, -1, "DOMAIN"),
			RunE:    cmdutil.RemoveEach(st, "domains", (*client.Client).RemoveDomain, "Domain %s removed."),
		},
	)
	return cmd
}
