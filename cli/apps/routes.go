package apps

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newRoutes(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "routes [APP]",
		Short: "List routes and the instances behind them",
		Long: `List the current routes of all apps or one, and the healthy instances behind each: their
address, their open requests and connections, and whether the router has ejected them
because they were unreachable. Traffic through the cells' routers is included.`,
		Example: st.Program + " app routes\n" + st.Program + " app routes web\n" + st.Program + " app routes -o json",
		Args:    cmdutil.RangeArgs(0, 1, "APP"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		routes, err := b.Routes(ctx)
		if err != nil {
			return fmt.Errorf("list the routes: %w", err)
		}

		if len(args) > 0 {
			if _, err := b.App(ctx, args[0]); err != nil {
				return fmt.Errorf("list the routes: %w", err)
			}
			routes = slices.DeleteFunc(routes, func(r app.RouteStatus) bool { return !slices.Contains(r.Apps, args[0]) })
		} else {
			routes = cmdutil.InCurrentProject(st, routes, func(r app.RouteStatus) string { return strings.Join(r.Apps[:min(1, len(r.Apps))], "") })
		}
		return cmdutil.PrintList(st, *out, routes, routeName, routesTable, "No routes.")
	})
	return cmd
}

func routeName(r app.RouteStatus) string {
	if r.ExternalPort != 0 {
		host := ""
		if r.Address.IsValid() {
			host = r.Address.String()
		}
		ports := app.PortRoute{ExternalPort: r.ExternalPort, LastExternalPort: r.LastExternalPort}.ExternalPorts()
		return strings.TrimSpace(strings.ToLower(r.Protocol.String()) + " " + net.JoinHostPort(host, ports) + " " + r.Host)
	}
	return r.Host + r.Path
}

func routesTable(routes []app.RouteStatus) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Route", "App", "Port", "Instance", "Address", "State", "In flight", "Options", "Traffic")
	for _, r := range routes {
		options := strings.Join(r.Options, ", ")
		traffic := connectionsText(r.Connections)
		if len(r.Backends) == 0 || r.Problem != "" {
			why := cmp.Or(r.Problem, "no healthy instance")
			t.Row(cmdutil.Styled(routeName(r), cmdutil.Bold), strings.Join(r.Apps, ", "),
				"-", "-", "-", cmdutil.Styled(why, cmdutil.Red), "-", options, traffic)
		}

		for i, b := range r.Backends {
			name := cmdutil.Styled(routeName(r), cmdutil.Bold)
			if i > 0 || r.Problem != "" {
				name = cmdutil.Field{}
				options = ""
				traffic = ""
			}
			t.Row(name, b.App, b.Port, strconv.Itoa(b.Index), b.Addr, backendState(b), b.InFlight, options, traffic)
		}
	}

	return &t
}

func backendState(b app.BackendStatus) cmdutil.Field {
	switch {
	case b.Ejected:
		return cmdutil.Styled("ejected", cmdutil.Yellow)
	case len(b.EjectedBy) > 0:
		return cmdutil.Styled("ejected by "+strings.Join(b.EjectedBy, ", "), cmdutil.Yellow)
	}
	return cmdutil.Styled("healthy", cmdutil.Green)
}

// connectionsText describes the traffic of a TCP or UDP route, "" for nil.
func connectionsText(c *app.PortRouteStats) string {
	if c == nil {
		return ""
	}
	text := fmt.Sprintf("%d open, %d total", c.Open, c.Total)
	if c.Failed > 0 {
		text += fmt.Sprintf(", %d failed", c.Failed)
	}
	return text + ", " + human.Size(int64(c.Received)) + " in, " + human.Size(int64(c.Sent)) + " out"
}
