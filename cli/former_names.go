package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/cli/apps"
	"lattice/cli/cmdutil"
)

// addFormerNames keeps renamed commands and flags working, without showing them in the help. The former names of a
// node's settings are in node/config.
func addFormerNames(st *cmdutil.Streams, root *cobra.Command) {
	checks := map[string]string{"no-monitor": "no-check"}
	for _, part := range []string{"port", "url", "command", "timeout", "interval", "failures", "statuses"} {
		checks["monitor-"+part] = "check-" + part
	}

	renamed := map[string]map[string]string{
		"create": checks, "update": checks, "launch-droplet": checks,
		"logs": {"instance": "index"}, "restart": {"instance": "index"}, "ssh": {"nothing": "no-shell"},
	}
	for _, c := range root.Commands() {
		if names := renamed[c.Name()]; names != nil {
			c.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
				return pflag.NormalizedName(cmp.Or(names[name], name))
			})
		}
	}

	if !slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == "config" }) { // it is for Linux only
		root.AddCommand(&cobra.Command{Use: "config", Short: "Use 'config-files' instead", Hidden: true})
	}
	files := apps.NewConfigFiles(st)
	files.Use = strings.TrimPrefix(files.Use, "config-")
	files.Hidden = true
	config, _, _ := root.Find([]string{"config"})
	config.AddCommand(files)
}
