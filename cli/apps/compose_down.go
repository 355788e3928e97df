package apps

import (
	"time"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/apply/compose"
	"lattice/apply/control"
	"lattice/apply/images"
	"lattice/cli/cmdutil"
)

func (c *composeCmd) down() *cobra.Command {
	var o control.DownOptions
	cmd := &cobra.Command{
		Use:   "down [SERVICE…]",
		Short: "Stop and remove the services",
		Long: `Stop and remove the services that the files name, each before those that it depends on. Services of other files
and of inactive profiles keep running. With --project and no --file, it acts on all services of the project.

Volumes are kept, unless --volumes is given. That never deletes an external volume, a directory or its copy, or a
volume that another service still has. The next 'up' starts with empty volumes, and for up to seven days
'volume kept' shows the way back to the data.`,
		Example:     c.st.Program + " compose down\n" + c.st.Program + " compose down -v",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	cmd.Flags().BoolVarP(&o.Volumes, "volumes", "v", false,
		"also delete their anonymous volumes and those that the files declare for them, with all data")
	cmd.Flags().BoolVar(&o.Orphans, "remove-orphans", false, "also remove services that are in none of the files, and the containers of 'run'")
	rmi := cmd.Flags().String("rmi", "", "also remove `WHICH` of their images: local (those that were built) or all")
	timeout := stopTimeoutFlag(cmd)
	cmd.Flags().BoolVar(&o.Volumes, "volume", false, "the same as --volumes")
	cmd.Flags().Lookup("volume").Hidden = true

	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		if *rmi != "" && *rmi != "local" && *rmi != "all" {
			return cmdutil.UsageError(cmd, "invalid value for --rmi: %q: use local or all", *rmi)
		}

		p, e, err := c.open(cmd.Context(), services...)
		if err != nil {
			return err
		}

		o.Services = services
		o.Timeout = timeout()
		o.Preview = c.dryRun

		if !cmd.Flags().Changed("remove-orphans") {
			env := c.source().Env
			if p.Files != nil {
				env = p.Files.Env
			}
			o.Orphans = compose.IsTrue(env["COMPOSE_REMOVE_ORPHANS"])
		}

		if o.Volumes {
			noteKept, err := c.st.WatchDeletions(cmd.Context(), e.Brain, p.Name)
			if err != nil {
				return err
			}
			defer noteKept()
		}
		if err := control.Down(cmd.Context(), e, p, o); err != nil || *rmi == "" || c.dryRun {
			return err
		}
		return images.Remove(cmd.Context(), e, p, services, images.RemoveOptions{All: *rmi == "all", Orphans: o.Orphans})
	}
	return cmd
}

// stopTimeoutFlag adds --timeout to cmd. The returned function yields the value, or nil if the flag wasn't given.
func stopTimeoutFlag(cmd *cobra.Command) func() *app.Duration {
	seconds := cmd.Flags().IntP("timeout", "t", 0, "kill containers `SECONDS` after the stop signal (default: their stop_grace_period)")
	return func() *app.Duration {
		if !cmd.Flags().Changed("timeout") {
			return nil
		}
		if limit := app.MaxStopGrace; *seconds < 0 || *seconds > int(limit/time.Second) { // in Docker, -1 means never
			return new(app.Duration(limit))
		}
		return new(app.Duration(time.Duration(*seconds) * time.Second))
	}
}
