package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

// NewAdopt returns the command that adopts or stops stray instances.
func NewAdopt(st *cmdutil.Streams) *cobra.Command {
	var discard, yes bool
	cmd := &cobra.Command{
		Use:   "adopt [APP]",
		Short: "Adopt or stop instances that the brain doesn't know",
		Long: `Adopt stray instances: running containers that the brain doesn't know, for example because
it lost its data or was restored from a backup. 'list --strays' shows them. They keep running,
with their volumes. If the brain lacks their app, or has an older version of it, the app gets
the revision, routes and number of instances in the cells' records.

With --discard they are stopped instead. That deletes no volume. An older image doesn't start
on their data until you update or restart the app.`,
		Example: st.Program + " cluster adopt\n" + st.Program + " cluster adopt web\n" + st.Program + " cluster adopt --discard web",
		Args:    cmdutil.RangeArgs(0, 1, "only one APP"),
	}

	cmd.Flags().BoolVar(&discard, "discard", false, "stop the strays instead")
	cmd.Flags().BoolVarP(&yes, "force", "f", false, "don't ask for confirmation")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := ""
		if len(args) == 1 {
			name = args[0]
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		do := adoptCmd{st: st, brain: b, out: *out}
		if !discard {
			return do.adopt(cmd.Context(), name)
		}
		if !yes && !st.CanPrompt() {
			return cmdutil.UsageError(cmd, "adopt --discard stops running instances: without a terminal, confirm it with --yes or --force")
		}
		return do.discard(cmd.Context(), name, yes)
	}
	return cmd
}

// An adoptCmd is one run of adopt.
type adoptCmd struct {
	st    *cmdutil.Streams
	brain *client.Client
	out   cmdutil.Format
}

func (a adoptCmd) adopt(ctx context.Context, name string) error {
	taken, err := a.brain.AdoptStrays(ctx, name)
	return a.printResult("adopt", "adopted", name, taken, err)
}

func (a adoptCmd) discard(ctx context.Context, name string, yes bool) error {
	if !yes {
		strays, err := a.brain.Strays(ctx)
		if err != nil {
			return fmt.Errorf("list the strays: %w", err)
		}
		if name != "" {
			strays = slices.DeleteFunc(strays, func(in app.Instance) bool { return in.App != name })
		}
		if len(strays) > 0 {
			strayTable(strays).Write(a.st.Err)
			if !a.st.Confirm(fmt.Sprintf("Stop %s for good?", human.Instances(len(strays)))) {
				return errors.New("nothing was stopped")
			}
		}
	}

	gone, err := a.brain.DiscardStrays(ctx, name)
	return a.printResult("discard", "is being stopped", name, gone, err)
}

// printResult prints the action taken on the strays. Finding no strays is an error only if an app was named.
func (a adoptCmd) printResult(do, done, name string, strays []app.Instance, err error) error {
	switch {
	case errors.Is(err, app.ErrNotFound) && name == "":
	case err != nil:
		return &cmdutil.Failure{
			Code: cmdutil.ExitCode(err),
			Err:  fmt.Errorf("%s: %w", do, err),
			Hint: "'" + a.st.Program + " list --strays' lists the remaining strays",
		}
	}

	if a.out != cmdutil.AsTable {
		return a.out.Encode(a.st.Out, append([]app.Instance{}, strays...))
	}
	if len(strays) == 0 {
		a.st.Info("No strays found.")
		return nil
	}

	for _, in := range strays {
		a.st.Success(in.Name(), "%s on %s %s", in.Name(), in.Cell, done)
	}
	return nil
}
