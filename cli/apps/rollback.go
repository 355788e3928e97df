package apps

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/apply"
	"lattice/cli/cmdutil"
)

func newRollback(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	var restore, keep bool
	cmd := &cobra.Command{
		Use:     "rollback APP [REVISION]",
		Aliases: []string{"rb"},
		Short:   "Roll an app back to an earlier revision",
		Long: `Roll an app back to an earlier revision, by default to the previous one.
Routes and the number of instances don't change, and neither does the data in its volumes.

Volumes with snapshots get one before each update. --restore-data undoes the last update and rolls the
volumes back to that snapshot; what it replaces is kept as another one. If a failed update has changed such
a volume, the old version waits until you choose --restore-data or --keep-data.`,
		Example: st.Program + " rollback web\n" + st.Program + " rollback web 3\n" + st.Program + " rollback db --restore-data",
		Args:    cmdutil.RangeArgs(1, 2, "APP and REVISION"),
	}

	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.Flags().BoolVar(&restore, "restore-data", false, "also roll its volumes back to their snapshots from before the last update")
	cmd.Flags().BoolVar(&keep, "keep-data", false, "after a failed update, start the old version on the changed data")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if (restore && keep) || ((restore || keep) && len(args) == 2) {
			return cmdutil.UsageError(cmd, "choose one of --restore-data, --keep-data and a REVISION")
		}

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

		var a app.App
		switch {
		case restore:
			a, err = b.RollbackData(cmd.Context(), args[0], app.RestoreData)
		case keep:
			a, err = b.RollbackData(cmd.Context(), args[0], app.KeepData)
		default:
			a, err = b.Rollback(cmd.Context(), args[0], revision)
		}
		if err != nil {
			return fmt.Errorf("roll back %s: %w", args[0], err)
		}

		if restore {
			st.Info("Its volumes are back at the snapshot %s. What had changed is kept as another snapshot.", a.Rollout.Data.Snapshot)
		} else if a.WritesData() && !a.Rollout.Data.Guarded {
			st.Info("The data in its volumes isn't rolled back, and may have been changed by revision %d.", a.Rollout.From)
		}
		if (restore || keep) && a.Rollout.Ended() {
			return awaitOldVersion(cmd.Context(), newEngine(st, b, w), a, resultPrinter(st, *out))
		}
		return awaitRollout(cmd.Context(), st, b, a, w, resultPrinter(st, *out))
	}
	return cmd
}

// awaitOldVersion waits for an app that was back at its revision already, after a failed update.
func awaitOldVersion(ctx context.Context, e *apply.Engine, a app.App, print func(app.Status, string) error) error {
	if e.NoWait {
		return printBegun(ctx, e.Brain, a.Name, print)
	}
	s, err := e.AwaitReady(ctx, a.Name, app.Status{})
	if err != nil {
		return err
	}
	return print(s, fmt.Sprintf("%s runs revision %d again with %s.", a.Name, a.Revision, human.Instances(a.DesiredInstances())))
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
			return out.Encode(st.Out, redact.HideSecrets(s))
		case text == "" && !st.Quiet:
			st.Info("'%s status %s' shows the progress.", st.Program, s.App.Name)
		default:
			st.Success(s.App.Name, "%s", text)
		}
		return nil
	}
}
