package apps

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/apply/inspect"
)

func (c *composeCmd) port() *cobra.Command {
	var ask inspect.ComposePort
	var protocol string
	cmd := &cobra.Command{
		Use:   "port SERVICE PRIVATE_PORT",
		Short: "Print where a port of a service is published",
		Long: `Print the address and port at which a port of a running service is published. The address
0.0.0.0 stands for all addresses of the routers' machines.`,
		Example:     c.st.Program + " compose port web 80\n" + c.st.Program + " compose port --protocol udp --index 2 dns 53",
		Args:        cobra.MinimumNArgs(2),
		Annotations: map[string]string{knowsDryRun: ""},
	}

	cmd.Flags().StringVar(&protocol, "protocol", "tcp", "`PROTOCOL` of the port: tcp or udp")
	cmd.Flags().IntVar(&ask.Number, "index", 0, "`NUMBER` of the container, from 1, if the service has several")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		port, err := strconv.ParseUint(args[1], 10, 16)
		if err != nil {
			return fmt.Errorf("invalid port %q: use a number such as 80, and --protocol udp for a UDP port", args[1])
		}

		ask.Service = args[0]
		ask.Port = int(port)
		if !strings.EqualFold(protocol, "tcp") {
			ask.Protocol = app.Transport(strings.ToLower(protocol))
		}

		p, e, err := c.open(cmd.Context())
		if err != nil {
			return err
		}

		found, err := inspect.PublishedPort(cmd.Context(), e, p, ask)
		if err == nil {
			fmt.Fprintf(c.st.Out, "%v:%d\n", cmp.Or(found.Address, netip.IPv4Unspecified()), found.External)
		}
		return err
	}
	return cmd
}
