package apps

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newConnect(st *cmdutil.Streams) *cobra.Command {
	cmd := connectCommand(st, "to", true)
	cmd.Use = "connect APP"
	cmd.Short = "Let an app reach an app in another project"
	cmd.Long = `Let an app reach an app in another project by its full name,
		over the private network. Apps in the same project can always reach each other. 'connections' lists the connected apps.`
	cmd.Example = st.Program + " app connect web.shop --to db.reports"
	return cmd
}

func newDisconnect(st *cmdutil.Streams) *cobra.Command {
	cmd := connectCommand(st, "from", false)
	cmd.Use = "disconnect APP"
	cmd.Short = "Disconnect an app from an app in another project"
	cmd.Long = "Stop an app from reaching an app in another project. Open connections are closed."
	cmd.Example = st.Program + " app disconnect web.shop --from db.reports"
	return cmd
}

// connectCommand returns a command that sets whether an app may connect to the app named by a flag.
func connectCommand(st *cmdutil.Streams, flag string, connect bool) *cobra.Command {
	cmd := &cobra.Command{Args: cmdutil.RangeArgs(1, 1, "APP")}
	other := cmd.Flags().String(flag, "", "the `APP` in the other project")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *other == "" {
			return cmdutil.UsageError(cmd, "%s needs --%s APP", cmd.Name(), flag)
		}

		_, client := app.SplitName(args[0])
		if _, project := app.SplitName(*other); project == client {
			return cmdutil.UsageError(cmd, "%s and %s are both in the project %s, whose apps always reach each other", args[0], *other, client)
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if _, err := b.SetClient(cmd.Context(), *other, args[0], connect); err != nil {
			return fmt.Errorf("%s %s: %w", cmd.Name(), args[0], err)
		}

		if connect {
			st.Info("%s can connect to %s.", args[0], *other)
		} else {
			st.Info("%s can no longer connect to %s.", args[0], *other)
		}
		return nil
	}
	return cmd
}

// A connection lets an app reach an app in another project.
type connection struct {
	App     string `json:"app"` // "*.PROJECT": all apps of a project
	To      string `json:"to"`
	Network string `json:"network,omitempty"` // the shared network that both are in; empty: see connect
	Ports   string `json:"ports,omitempty"`   // such as 5432/tcp or 8000-8100/udp; empty: all
}

func newConnections(st *cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(st, &cobra.Command{
		Use:     "connections",
		Short:   "List connections between projects",
		Long:    `List the apps that can reach apps in other projects, either because of 'app connect' or because they share a network.`,
		Example: st.Program + " app connections",
	}, cmdutil.List[connection]{
		Items: "connections",
		Table: connectionsTable,
		Fetch: func(c *client.Client, ctx context.Context) ([]connection, error) {
			apps, err := c.Apps(ctx)
			return connectionsOf(apps), err
		},
		Name: func(c connection) string { return c.App + " " + c.To },
		None: "No connections between projects.",
	})
}

// connectionsOf returns all connections between apps of different projects.
func connectionsOf(apps []app.Status) []connection {
	var all []connection
	for _, to := range apps {
		_, project := app.SplitName(to.App.Name)
		for _, c := range to.App.Clients {
			c, ports, _ := strings.Cut(c, ":")
			if !strings.Contains(c, ".") {
				c = "*." + c
			}
			all = append(all, connection{App: strings.TrimSuffix(c, "."+app.DefaultProject), To: to.App.Name, Ports: ports})
		}

		for _, from := range apps {
			if _, other := app.SplitName(from.App.Name); other == project {
				continue
			}
			for _, network := range app.JoinedNetworks(to.App.Name, to.App.Networks) {
				if slices.Contains(app.JoinedNetworks(from.App.Name, from.App.Networks), network) {
					all = append(all, connection{App: from.App.Name, To: to.App.Name, Network: network})
				}
			}
		}
	}

	slices.SortStableFunc(all, func(a, b connection) int { return strings.Compare(a.App+" "+a.To, b.App+" "+b.To) })
	return all
}

func connectionsTable(all []connection) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("App", "Reaches", "Network")
	for _, c := range all {
		t.Row(cmdutil.Styled(c.App, cmdutil.Bold), strings.TrimSuffix(c.To+":"+c.Ports, ":"), cmdutil.OrDash(c.Network))
	}
	return &t
}
