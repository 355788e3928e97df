package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/cli/cmdutil"
)

// settingFlags has the help of each of the api.Settings.
var settingFlags = map[string]string{
	"bind":           "let other machines connect at `ADDRESS`: 0.0.0.0 for all of the brain's, or 127.0.0.1 for none",
	"domain":         "serve apps at NAME.`DOMAIN`",
	"dashboard-host": "serve the dashboard at `HOST`, on the API's port (default: dashboard.DOMAIN)",
	"api-allow":      "admit only the cluster's machines and these comma-separated `NETWORKS` to the API, the dashboard and SSH",
	"proxies":        "trust the proxies in these comma-separated `NETWORKS`; localhost and cloudflare stand for theirs",
	"acme-url":       "get certificates from the ACME directory at `URL`, and accept its terms of service",
	"acme-email":     "contact email `ADDRESS` for the ACME directory",
	"acme-ca":        "`FILE` on the brains with the CA certificates to trust when connecting to the ACME directory",
	"acme-dns":       "get certificates, also wildcards, by a DNS record at `PROVIDER`: cloudflare or rfc2136://SERVER[:PORT]",

	"acme-dns-credentials": "`FILE` on the brains with Cloudflare's API token or the TSIG key",
	"acme-dns-resolver":    "`IP[:PORT]` of a name server that sees your zones as the internet does",
}

func newClusterShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Show the cluster's address, domain, ACME settings, proxies and allow list",
		Example: st.Program + " cluster show",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		settings, err := c.Settings(ctx)
		if err != nil {
			return fmt.Errorf("get the cluster's settings: %w", err)
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, settings)
		}

		var t cmdutil.Table
		t.Header("Setting", "Value")
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			t.Row(cmdutil.Styled(key, cmdutil.Bold), cmdutil.OrDash(settings[key]))
		}
		t.Write(st.Out)
		return nil
	})
	return cmd
}

func newClusterSet(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set",
		Aliases: []string{"update"},
		Short:   "Change the running cluster's address, domain, ACME settings, proxies or allow list",
		Long: `Change the running cluster's address, domain, ACME settings, proxies or allow list. They stay, also after a
restart. An empty value restores the default, and --acme-url '' turns ACME off.

A new cluster from 'lattice up' only answers its own machine. --bind opens it, and so do a domain and ACME.

Apps keep serving, but deploys, backups and sessions that are under way are interrupted. With a new domain,
apps move to NAME.DOMAIN immediately, and their old addresses stop working.

Once ACME or one of your own certificates covers the dashboard's host, browsers trust the dashboard at
https://HOST:7443. That name must resolve to a brain.`,
		Example: st.Program + " cluster set --bind 0.0.0.0\n" +
			st.Program + " cluster set --domain apps.example.com\n" +
			st.Program + " cluster set --acme-url https://acme-v02.api.letsencrypt.org/directory --acme-email me@example.com\n" +
			st.Program + " cluster set --proxies cloudflare\n" +
			st.Program + " cluster set --api-allow 203.0.113.7,10.8.0.0/24",
		Args: cmdutil.RangeArgs(0, 0, ""),
	}

	for name, usage := range settingFlags {
		cmd.Flags().String(name, "", usage)
	}
	cmdutil.AdviseOnFlags(cmd, "trusted-proxies", "that is an option of one machine; for the whole cluster, use --proxies")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		changes := api.Settings{}
		for name := range settingFlags {
			if f := cmd.Flag(name); f.Changed {
				changes[name] = f.Value.String()
			}
		}
		if len(changes) == 0 {
			return cmdutil.UsageError(cmd, "nothing to change: add --domain, --acme-url or another option")
		}

		settings, err := ChangeSettings(ctx, st, c, changes)
		if err != nil || *out == cmdutil.AsTable {
			return err
		}
		return out.Encode(st.Out, settings)
	})
	return cmd
}

// ChangeSettings changes settings of the running cluster, and tells the user what follows from that. The result has all settings.
func ChangeSettings(ctx context.Context, st *cmdutil.Streams, c *client.Client, changes api.Settings) (api.Settings, error) {
	before, err := c.Settings(ctx)
	if err != nil {
		return nil, fmt.Errorf("change the cluster's settings: %w", err)
	}

	after, err := c.ChangeSettings(ctx, changes)
	if err != nil {
		return nil, fmt.Errorf("change the cluster's settings: %w", err)
	}
	if maps.Equal(before, after) {
		st.Info("The cluster already has these settings.")
		return after, nil
	}

	for _, key := range slices.Sorted(maps.Keys(after)) {
		if before[key] != after[key] {
			st.Info("%s is now %s.", key, cmp.Or(after[key], "unset"))
		}
	}

	info, err := c.Info(ctx)
	if err != nil {
		return nil, err
	}
	hasOpened := before["bind"] != after["bind"] && !info.IsLocalOnly
	if hasOpened {
		st.Info("Other machines can now reach this cluster and its apps.")
	} else if before["bind"] != after["bind"] || before["domain"] != after["domain"] {
		cmdutil.NoteLocalOnly(st, info.IsLocalOnly)
	}
	if before["domain"] != after["domain"] && !strings.HasSuffix(info.Domain, ".localhost") {
		st.Info("\nApps are now at NAME.%s, which needs this DNS record:", info.Domain)
		cmdutil.DNSRecords(info.DNSRecords("*." + info.Domain)).Write(st.InfoOutput())
	}
	if info.DashboardURL != "" {
		st.Info("\nThe dashboard is at %s.", info.DashboardURL)
	}
	return after, cmdutil.ChangeSavedTarget(func(t *cmdutil.Target) { t.Domain = info.Domain })
}
