package apps

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// An action carries out a command on the named services of a project.
type action func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error

// onServices completes a command that takes names of services.
func (c *composeCmd) onServices(cmd *cobra.Command, do action) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		p, e, err := c.open(cmd.Context(), services...)
		if err != nil {
			return err
		}
		return do(cmd.Context(), p, e, services)
	}
	return cmd
}

func (c *composeCmd) start() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "start [SERVICE…]",
		Short: "Start the existing containers of services",
		Long: `Start the stopped containers of services, each after those that it depends on. Changes in the files
have no effect: 'up' applies them.`,
		Example: c.st.Program + " compose start\n" + c.st.Program + " compose start --wait web",
	}

	wait := cmd.Flags().Bool("wait", false, "return only when the services run, and are healthy if they have a check")
	seconds := cmd.Flags().Int("wait-timeout", 0, "fail if that, or the wait for a dependency, takes more than `SECONDS`")
	return c.onServices(cmd, func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error {
		return execute.Start(ctx, e, p, services, plan.UpOptions{AwaitHealth: *wait, WaitTimeout: time.Duration(max(0, *seconds)) * time.Second})
	})
}

func (c *composeCmd) restart() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restart [SERVICE…]",
		Short: "Stop and start the containers of services",
		Long: `Stop and start the containers of services, which keep their files. Then restart the services that
depend on them with 'restart: true'. Changes in the files have no effect: 'up' applies them.`,
		Example: c.st.Program + " compose restart\n" + c.st.Program + " compose restart --no-deps -t 30 db",
	}

	noDeps := cmd.Flags().Bool("no-deps", false, "don't restart dependent services")
	timeout := stopTimeoutFlag(cmd)
	return c.onServices(cmd, func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error {
		return execute.Restart(ctx, e, p, services, *noDeps, timeout())
	})
}

func (c *composeCmd) stop() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop [SERVICE…]",
		Short: "Stop services and keep their containers",
		Long: `Stop services, each before those that it depends on. Their containers keep their files and their
cell, and 'start' starts them again.`,
		Example: c.st.Program + " compose stop\n" + c.st.Program + " compose stop -t 30 worker",
	}

	timeout := stopTimeoutFlag(cmd)
	return c.onServices(cmd, func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error {
		return control.StopProject(ctx, e, p, services, timeout())
	})
}

func (c *composeCmd) kill() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kill [SERVICE…]",
		Short: "Kill services, or send them a signal",
		Long: `Send a signal to the running containers of services. Those that exit aren't restarted, whatever
their restart policy says.`,
		Example: c.st.Program + " compose kill\n" + c.st.Program + " compose kill -s SIGHUP proxy",
	}

	signal := cmd.Flags().StringP("signal", "s", "SIGKILL", "send `SIGNAL`, by its name or number")
	orphans := cmd.Flags().Bool("remove-orphans", false, "also send it to services that are no longer in the files")
	return c.onServices(cmd, func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error {
		if p.Files != nil && !cmd.Flags().Changed("remove-orphans") {
			*orphans = compose.IsTrue(p.Files.Env["COMPOSE_REMOVE_ORPHANS"])
		}
		found, err := control.Kill(ctx, e, p, services, *signal, *orphans)
		if err == nil && !found {
			c.st.Info("No container to kill")
		}
		return err
	})
}

func (c *composeCmd) pause() *cobra.Command {
	return c.onServices(&cobra.Command{
		Use:     "pause [SERVICE…]",
		Short:   "Freeze the processes of services",
		Long:    "Freeze the processes of services until 'unpause'. They keep their memory, and connections to them wait.",
		Example: c.st.Program + " compose pause worker",
	}, func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error {
		return control.Pause(ctx, e, p, services, true)
	})
}

func (c *composeCmd) unpause() *cobra.Command {
	return c.onServices(&cobra.Command{
		Use:     "unpause [SERVICE…]",
		Short:   "Resume paused services",
		Long:    "Resume the processes of paused services where they left off.",
		Example: c.st.Program + " compose unpause worker",
	}, func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error {
		return control.Pause(ctx, e, p, services, false)
	})
}

func (c *composeCmd) rm() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rm [SERVICE…]",
		Short: "Remove stopped services",
		Long: `Remove stopped services, with all that their containers wrote outside of volumes. Named volumes are
always kept. Anonymous ones are kept unless --volumes is given, but no new container gets them.`,
		Example: c.st.Program + " compose rm\n" + c.st.Program + " compose rm -sfv cache",
	}

	force := cmd.Flags().BoolP("force", "f", false, "don't ask")
	stop := cmd.Flags().BoolP("stop", "s", false, "stop the services first")
	volumes := cmd.Flags().BoolP("volumes", "v", false, "also delete their anonymous volumes")
	cmd.Flags().BoolP("all", "a", false, "no effect")
	cmd.Flags().Lookup("all").Hidden = true

	return c.onServices(cmd, func(ctx context.Context, p source.ComposeProject, e *apply.Env, services []string) error {
		if *stop {
			if err := control.StopProject(ctx, e, p, services, nil); err != nil {
				return err
			}
		}

		stopped, err := control.Removable(ctx, e, p, services)
		if err != nil {
			return err
		}

		var names []string
		for _, s := range stopped {
			for i := range s.App.Instances {
				names = append(names, s.App.ContainerName(i))
			}
		}
		if len(names) == 0 {
			c.st.Info("No stopped containers")
			return nil
		}

		fmt.Fprintln(c.st.Out, "Going to remove", strings.Join(names, ", ")+c.st.InCluster())
		if !*force && !c.st.Confirm("Are you sure?") {
			return nil
		}
		if *volumes {
			noteKept, err := c.st.WatchDeletions(ctx, e.Brain, p.Name)
			if err != nil {
				return err
			}
			defer noteKept()
		}
		return control.RemoveServices(ctx, e, stopped, nil, *volumes)
	})
}
