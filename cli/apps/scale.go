package apps

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/app/human"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

func newScale(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	cmd := &cobra.Command{
		Use:     "scale APP N",
		Aliases: []string{"sc"},
		Short:   "Change an app's number of instances",
		Long:    "Change an app's number of instances and wait until they run. Scaling to 0 stops all instances but keeps the app.",
		Example: st.Program + " scale hello 3\n" + st.Program + " scale hello 30 --dry-run",
		Args:    scaleArgs,
	}

	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout) // draining instances may take minutes
	cmdutil.AdviseOnFlags(cmd, "m memory memory-mb cpu cpus size", "scale changes the number of instances; for their size, use "+
		"'ltc update APP --memory 512M' or 'ltc update APP --cpus 2'")
	cmdutil.AdviseOnFlags(cmd, "i n instances replicas count", "the number is an argument: 'ltc scale APP 3'")
	cmdutil.AdviseOnName(cmd, "count", "'ltc scale APP 3' sets the number of instances")
	cmdutil.AdviseOnName(cmd, "memory", "'ltc update APP --memory 512M' sets the memory of each instance")
	dry := dryRunFlag(cmd)
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		n, err := strconv.Atoi(args[1])
		if err != nil || n < 0 {
			return cmdutil.UsageError(cmd, "%q is not a number of instances", args[1])
		}
		if err := w.Check(cmd); err != nil {
			return err
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		if *dry {
			r, err := b.DryRunScale(cmd.Context(), args[0], n)
			if err != nil {
				return fmt.Errorf("scale %s: %w", args[0], err)
			}
			return printDryRun(st, *out, r)
		}

		var before app.Status
		if !w.NoWait {
			if before, err = b.App(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("scale %s: %w", args[0], err)
			}
		}

		a, err := b.Scale(cmd.Context(), args[0], n)
		if err != nil {
			return fmt.Errorf("scale %s: %w", args[0], err)
		}

		st.Info("Scaling %s to %s", a.Name, human.Instances(n))
		noteOwnVolumes(st, a)
		if w.NoWait {
			return printBegun(cmd.Context(), b, a.Name, resultPrinter(st, *out))
		}

		s, err := await.Ready(cmd.Context(), newEngine(st, b, w), a.Name, before)
		if err != nil {
			return err
		}

		text := fmt.Sprintf("%s scaled to %s.", a.Name, human.Instances(n))
		if s.App.Stopped {
			text = fmt.Sprintf("%s is stopped. '%s start %s' will start %s.", a.Name, st.Program, a.Name, human.Instances(n))
		}
		return resultPrinter(st, *out)(s, text)
	}
	return cmd
}

func scaleArgs(cmd *cobra.Command, got []string) error {
	err := cmdutil.RangeArgs(2, 2, "APP and N")(cmd, got)
	if f, ok := errors.AsType[*cmdutil.Failure](err); ok && len(got) > 2 {
		f.Hint = "scale one app at a time; 'ltc update APP -m 1G' changes an app's memory"
	}
	return err
}
