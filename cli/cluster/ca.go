package cluster

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/cli/cmdutil"
)

func newCA(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Print the CA certificate for HTTPS to apps",
		Long: `Print the certificate of the CA that signs the HTTPS certificates of apps under the
cluster's domain.

Once you trust it, https://APP.DOMAIN opens without a warning. The CA can only sign
for hosts under that domain, and not for the API.`,
		Example: st.Program + " domain ca > apps.crt\n" +
			"curl --cacert apps.crt https://hello.lattice.localhost\n" +
			st.Program + " domain ca | sudo tee /usr/local/share/ca-certificates/lattice-apps.crt && sudo update-ca-certificates",
		Args: cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		info, err := c.Info(ctx)
		if err != nil {
			return fmt.Errorf("get the CA: %w", err)
		}

		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, struct {
				Domain   string `json:"domain"`
				HTTPSURL string `json:"https_url"` // empty: there is no HTTPS
				AppsCA   string `json:"apps_ca"`
			}{info.Domain, info.HTTPSURL, info.AppsCA})
		}

		fmt.Fprint(st.Out, info.AppsCA)
		if info.HTTPSURL == "" {
			st.Info("The router doesn't serve HTTPS: start the brain with --https.")
		}
		return nil
	})
	return cmd
}
