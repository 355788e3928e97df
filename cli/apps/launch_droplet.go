package apps

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/cli/cmdutil"
)

// newLaunchDroplet returns create with a droplet in place of the image.
func newLaunchDroplet(st *cmdutil.Streams) *cobra.Command {
	cmd := newCreate(st)
	run := cmd.RunE
	cmd.Args = cmdutil.ImageArgs(2, "APP and DROPLET")
	cmd.Use = "launch-droplet APP DROPLET [-- COMMAND ARGS…]"
	cmd.Aliases = []string{"ld"}
	cmd.Short = "Run a built image as an app, like 'create'"
	cmd.Long = "Run the image cluster/DROPLET as an app. It accepts the options of 'create'."
	cmd.Example = st.Program + " launch-droplet web web -i 3"

	for _, name := range []string{
		"file", "image-file", "build", "builder", "skip-unsupported", "leave-data", "registry-username", "registry-password-stdin",
	} {
		if f := cmd.Flags().Lookup(name); f != nil {
			f.Hidden = true
		}
	}

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		args = slices.Clone(args)
		args[1] = app.ClusterImagePrefix + strings.TrimPrefix(args[1], app.ClusterImagePrefix)
		return run(cmd, args)
	}
	return cmd
}
