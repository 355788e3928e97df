package apps

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"lattice/apply/execute"
)

func (c *composeCmd) watch() *cobra.Command {
	u := &upCmd{composeCmd: c}
	cmd := &cobra.Command{
		Use:   "watch [SERVICE…]",
		Short: "Sync, restart or rebuild services when their files change",
		Long: `Build and start the services, and then follow the rules in their develop.watch until Ctrl-C, which leaves
them running. Files and directories that were copied instead of mounted are kept up to date, too, except for
files that a service has changed as well.`,
		Example: c.st.Program + " compose watch\n" + c.st.Program + " compose watch --no-up web",
		Args:    cobra.ArbitraryArgs,
	}

	noUp := cmd.Flags().Bool("no-up", false, "don't build and start the services first")
	cmd.Flags().BoolVar(&u.options.Images.QuietBuild, "quiet", false, "don't show the output of builds")
	cmd.Flags().Bool("prune", true, "no effect; the cluster deletes images that are no longer used")
	u.registerLoadFlags(cmd)

	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		u.options.Watch = true
		u.options.Images.Build, u.dryRun = true, *noUp
		e, d, err := u.prepare(cmd, services)
		if err == nil && !*noUp {
			err = execute.New(e).Up(cmd.Context(), d)
		}
		if err != nil {
			return err
		}
		return u.watchFiles(cmd.Context())
	}
	return cmd
}

// watchFiles follows the changes of the files that the prepared services use, until ctx is done.
func (u *upCmd) watchFiles(ctx context.Context) error {
	return u.watch.Run(ctx, func(line string) { fmt.Fprintln(u.st.Out, u.st.Out.Sanitize(line)) })
}
