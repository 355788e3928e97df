package apps

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

func newStart(st *cmdutil.Streams) *cobra.Command {
	return newSetStopped(st, false, &cobra.Command{
		Use:     "start APP…",
		Short:   "Start stopped apps",
		Long:    "Start stopped apps and wait until all their instances run.",
		Example: st.Program + " start web\n" + st.Program + " start 'test-*'",
	})
}

func newStop(st *cmdutil.Streams) *cobra.Command {
	return newSetStopped(st, true, &cobra.Command{
		Use:   "stop APP…",
		Short: "Stop apps without removing them",
		Long: `Stop apps and wait until their instances are gone. 'start' brings back the same number of instances.
A Compose service keeps its containers, with their files.`,
		Example: st.Program + " stop web\n" + st.Program + " stop 'test-*'",
	})
}

// newSetStopped completes the command that starts or stops apps.
func newSetStopped(st *cmdutil.Streams, stop bool, cmd *cobra.Command) *cobra.Command {
	var w cmdutil.WaitFlags
	cmd.Args = cmdutil.RangeArgs(1, -1, "the name of at least one APP")
	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout) // draining instances may take minutes
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s := stopStartCmd{st: st, wait: w, printResult: resultPrinter(st, *out)}
		return s.all(cmd, args, stop)
	}
	return cmd
}

// A stopStartCmd is one run of stop or start.
type stopStartCmd struct {
	st          *cmdutil.Streams
	brain       *client.Client
	wait        cmdutil.WaitFlags
	printResult func(app.Status, string) error
}

func (c stopStartCmd) all(cmd *cobra.Command, names []string, stop bool) (err error) {
	if err := c.wait.Check(cmd); err != nil {
		return err
	}
	if c.brain, err = cmdutil.Client(); err != nil {
		return err
	}

	done := map[bool]string{true: "stopped", false: "started"}[stop]
	return c.st.ForEach(cmd.Context(), c.brain, names, done, func(name string) error {
		return c.run(cmd.Context(), cmd.Name(), name, stop)
	})
}

func (c stopStartCmd) run(ctx context.Context, verb, name string, stop bool) error {
	a, err := c.brain.SetStopped(ctx, name, stop)
	if err != nil {
		return fmt.Errorf("%s %s: %w", verb, name, err)
	}
	if stop {
		c.st.Info("Stopping %s", name)
	} else {
		c.st.Info("Starting %s: %s", name, human.Instances(a.Instances))
	}
	if c.wait.NoWait {
		return printBegun(ctx, c.brain, name, c.printResult)
	}

	var s app.Status
	e := newEngine(c.st, c.brain, c.wait)
	if stop {
		s, err = await.Stopped(ctx, e, name)
	} else {
		s, err = await.Ready(ctx, e, name, app.Status{App: a}) // it had no instances
	}
	if err != nil {
		return err
	}

	text := fmt.Sprintf("%s is stopped. '%s start %s' will start %s.", name, c.st.Program, name, human.Instances(s.App.Instances))
	if !stop {
		text = fmt.Sprintf("%s started: %s.", name, human.Instances(s.App.Instances))
	}
	return c.printResult(s, text)
}
