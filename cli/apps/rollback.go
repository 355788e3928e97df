package apps

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newRollback(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	cmd := &cobra.Command{
		Use:     "rollback APP [REVISION]",
		Aliases: []string{"rb"},
		Short:   "Roll an app back to an earlier revision",
		Long: `Roll an app back to an earlier revision without downtime, by default to the previous one.
Routes and the number of instances don't change.`,
		Example: st.Program + " rollback web\n" + st.Program + " rollback web 3",
		Args:    cmdutil.RangeArgs(1, 2, "APP and REVISION"),
	}
	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var revision uint64
		if len(args) == 2 {
			var err error
			if revision, err = strconv.ParseUint(args[1], 10, 64); err != nil || revision == 0 {
				return cmdutil.UsageError(cmd, "invalid revision %q: '%s revisions %s' lists them", args[1], st.Program, args[0])
			}
		}
		if err := w.Check(cmd); err != nil {
			return err
		}
		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		a, err := b.Rollback(cmd.Context(), args[0], revision)
		if err != nil {
			return fmt.Errorf("roll back %s: %w", args[0], err)
		}
		return awaitRollout(cmd.Context(), st, b, a, w, resultPrinter(st, *out))
	}
	return cmd
}

// printBegun prints the state of a change that --no-wait doesn't wait for.
func printBegun(ctx context.Context, b *client.Client, name string, print func(app.Status, string) error) error {
	s, err := b.App(ctx, name)
	if err != nil {
		return fmt.Errorf("get the status of %s: %w", name, err)
	}
	return print(s, "")
}

// resultPrinter returns a function that prints the result of a change: text for people,
// or the app as JSON or YAML. The text is empty if the result isn't known yet.
func resultPrinter(st *cmdutil.Streams, out cmdutil.Format) func(app.Status, string) error {
	return func(s app.Status, text string) error {
		switch {
		case out != cmdutil.AsTable:
			return out.Encode(st.Out, app.HideSecrets(s))
		case text == "" && !st.Quiet:
			st.Info("'%s status %s' shows the progress.", st.Program, s.App.Name)
		default:
			st.Success(s.App.Name, "%s", text)
		}
		return nil
	}
}
