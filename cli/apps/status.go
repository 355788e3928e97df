package apps

import (
	"context"
	"fmt"
	"time"

	"lattice/app/redact"
	"lattice/cli/cmdutil"

	"github.com/spf13/cobra"
)

func newStatus(st *cmdutil.Streams) *cobra.Command {
	var view statusView
	var rate time.Duration
	cmd := &cobra.Command{
		Use:     "status [APP]",
		Aliases: []string{"st"},
		Short:   "Show an app and its instances",
		Long:    "Show an app and its instances. Without a name, list the apps of this directory's project, or else all.",
		Example: st.Program + " status\n" + st.Program + " status hello\n" + st.Program + " status hello --rate 1s",
		Args:    cmdutil.RangeArgs(0, 1, "APP"),
	}

	cmd.Flags().BoolVarP(&view.detailed, "detailed", "d", false, "show all details of each instance")
	cmd.Flags().BoolVar(&view.env, "show-env", false, "show the values of environment variables, which may be secret")
	cmd.Flags().DurationVarP(&rate, "rate", "r", 0, "refresh every `DURATION` on a terminal")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && (view.detailed || view.env || rate != 0) {
			return cmdutil.UsageError(cmd, "--detailed, --show-env and --rate need APP")
		}
		if len(args) == 0 {
			return showProjectHere(cmd, st)
		}
		if rate < 0 || (0 < rate && rate < cmdutil.MinRefresh) {
			return cmdutil.UsageError(cmd, "--rate %v: must be at least %v", rate, cmdutil.MinRefresh)
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		show := func(ctx context.Context, s *cmdutil.Screen) error {
			got, err := b.App(ctx, args[0])
			if err != nil {
				return fmt.Errorf("status of %s: %w", args[0], err)
			}
			if !view.env {
				got = redact.HideSecrets(got)
			}

			switch {
			case *out != cmdutil.AsTable:
				return out.Encode(s, got)
			case st.Quiet:
				for _, in := range got.Instances {
					fmt.Fprintln(s, in.Name())
				}
			default:
				view.write(s, got, time.Now())
			}

			return nil
		}

		if rate == 0 || !st.Out.TTY || *out != cmdutil.AsTable {
			return show(cmd.Context(), st.Out)
		}
		return cmdutil.Redraw(cmd.Context(), st.Out, rate, show)
	}
	return cmd
}
