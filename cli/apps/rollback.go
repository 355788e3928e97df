package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

func newRollback(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	var restore, keep bool
	var only []string
	cmd := &cobra.Command{
		Use:     "rollback [APP] [REVISION]",
		Aliases: []string{"rb"},
		Short:   "Roll an app or a project back to an earlier version",
		Long: `Roll an app back to an earlier revision, by default to the previous one.
Routes and the number of instances don't change, and neither does the data in its volumes.

Without an app, roll back the whole project of --project or of this directory, to the previous release or the one
with the given number. What you have set by hand stays. Commits don't undo a rollback until they change its files.

Volumes with snapshots get one before each update. --restore-data undoes the last update and rolls the
volumes back to that snapshot; what it replaces is kept as another one. If a failed update has changed such
a volume, the old version waits until you choose --restore-data or --keep-data.
If the update was part of a release, --restore-data also covers the services that the app depends on.
A database with point-in-time recovery needs no snapshot: it goes back to the moment before the release,
and 'database rollback' returns to what it had.
If some of that data can't go back, nothing is rolled back until you name the part with --only.`,
		Example: st.Program + " rollback web\n" + st.Program + " rollback web 3\n" + st.Program + " rollback db --restore-data\n" +
			st.Program + " rollback --project shop\n" + st.Program + " rollback --project shop 12",
		Args: cmdutil.RangeArgs(0, 2, "APP and REVISION"),
	}

	w.RegisterFor(cmd, cmdutil.DefaultRolloutTimeout)
	cmd.Flags().BoolVar(&restore, "restore-data", false, "also roll its volumes and databases back to before the last update")
	cmd.Flags().StringSliceVar(&only, "only", nil, "with --restore-data, only roll back the data of these `APPS` or volumes")
	cmd.Flags().BoolVar(&keep, "keep-data", false, "after a failed update, start the old version on the changed data")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(only) > 0 && !restore {
			return cmdutil.UsageError(cmd, "--only needs --restore-data")
		}
		for i, name := range only {
			only[i] = st.FullName(name)
		}

		if number, ok := releaseArgument(st, cmd, args); ok {
			if keep {
				return cmdutil.UsageError(cmd, "--keep-data needs an APP")
			}
			r := app.ProjectRollback{Project: st.ProjectHere(), Release: number, RestoreData: restore, Only: only}
			return rollBackProject(cmd, st, r, w, *out)
		}
		if len(args) == 0 {
			return cmdutil.UsageError(cmd, "missing APP: name one, or roll a whole project back with --project NAME")
		}
		if (restore && keep) || ((restore || keep) && len(args) == 2) {
			return cmdutil.UsageError(cmd, "choose one of --restore-data, --keep-data and a REVISION")
		}

		var revision uint64
		if len(args) == 2 {
			var err error
			if revision, err = strconv.ParseUint(strings.TrimPrefix(args[1], "v"), 10, 64); err != nil || revision == 0 {
				return cmdutil.UsageError(cmd, "invalid revision %q: '%s app revisions %s' lists them", args[1], st.Program, args[0])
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
			a, err = b.RollbackData(cmd.Context(), args[0], app.RestoreData, only...)
		case keep:
			a, err = b.RollbackData(cmd.Context(), args[0], app.KeepData)
		default:
			a, err = b.Rollback(cmd.Context(), args[0], revision)
		}
		if err != nil {
			return withRevisionsHint(cmd.Context(), st, b, args[0], fmt.Errorf("roll back %s: %w", args[0], err))
		}

		if restore {
			printRestoredData(st, a, only)
		} else if a.WritesData() && !a.Rollout.Data.Guarded {
			st.Info("The data in its volumes isn't rolled back, and may have been changed by revision %d.", a.Rollout.From)
			if a.Rollout.Data.Snapshot != "" {
				st.Info("'%s volume snapshots %s' lists the snapshots that it can go back to.", st.Program, a.Name)
			}
		}
		if (restore || keep) && (a.Rollout == nil || a.Rollout.Ended()) {
			return awaitOldVersion(cmd.Context(), newEngine(st, b, w), a, resultPrinter(st, *out))
		}
		return awaitRollout(cmd.Context(), st, b, a, w, resultPrinter(st, *out))
	}
	return cmd
}

// withRevisionsHint returns the error of a rollback. If the app exists, but something else doesn't, it points to the app's revisions.
func withRevisionsHint(ctx context.Context, st *cmdutil.Streams, b *client.Client, name string, err error) error {
	if _, remedies := app.SplitRemedies(err); !errors.Is(err, app.ErrNotFound) || len(remedies) > 0 {
		return err
	}
	if _, missing := b.App(ctx, name); missing != nil {
		return err
	}

	hint := fmt.Sprintf("'%s app revisions %s' lists its revisions", st.Program, name)
	return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: hint}
}

// printRestoredData says where the data of an app is back at.
func printRestoredData(st *cmdutil.Streams, a app.App, only []string) {
	const kept = "The replaced data is kept as another snapshot."

	point := cmp.Or(a.RestorePoint, &app.RestorePoint{}).Snapshot
	switch {
	case len(point.Databases) > 0 && len(point.Volumes) == 0:
	case len(only) > 0 && len(point.Databases) == 0:
		st.Info("The data of %s is back at its snapshot. "+kept, strings.Join(only, ", "))
	case a.RestorePoint != nil:
		st.Info("Its volumes and its dependencies' volumes are back at the snapshot %s. "+kept, point.Name)
	default:
		st.Info("Its volumes are back at the snapshot %s. "+kept, a.Rollout.Data.Snapshot)
	}

	for _, line := range app.DescribeRewinds(point.Databases, time.Local) {
		st.Info("%s", line)
	}
	if len(only) > 0 {
		st.Info("All other data stays as it is.")
	}
}

// releaseArgument reports whether the command is about a project, and returns the number of the release, or 0.
func releaseArgument(st *cmdutil.Streams, cmd *cobra.Command, args []string) (number int, ok bool) {
	if len(args) > 1 || (!cmd.Flags().Changed("project") && st.DirectoryProject() == "") {
		return 0, false
	}
	if len(args) == 0 {
		return 0, true
	}

	typed, _ := app.SplitName(args[0]) // it was taken for an app, and has got the project's name
	number, err := strconv.Atoi(typed)
	return number, err == nil && number > 0
}

// rollBackProject begins the rollback of a project, and follows it.
func rollBackProject(cmd *cobra.Command, st *cmdutil.Streams, r app.ProjectRollback, w cmdutil.WaitFlags, out cmdutil.Format) error {
	b, err := cmdutil.Client()
	if err = cmp.Or(w.Check(cmd), err); err != nil {
		return err
	}

	e := newEngine(st, b, w)
	ctx, cancel := context.WithTimeout(cmd.Context(), cmp.Or(e.Timeout, apply.DefaultTimeout))
	defer cancel()

	d, err := b.RollBackProject(ctx, r)
	if err != nil {
		return fmt.Errorf("roll back the project %s: %w", r.Project, err)
	}

	progress := fmt.Sprintf("'%s release show %s' shows the progress", st.Program, d.ID)
	if !e.NoWait {
		begun := d
		d, err = b.FollowRelease(ctx, d.ID, func(text string) {
			for line := range strings.Lines(text) {
				st.Info("%s", strings.TrimSpace(line))
			}
		})
		cancelIfInterrupted(cmd.Context(), st, b, begun)
	}

	switch {
	case err != nil:
		return fmt.Errorf("wait for the rollback: %w; %s", err, progress)
	case d.Ended() && d.State != app.ReleaseSucceeded:
		return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: errors.New(d.Error)}
	case out != cmdutil.AsTable:
		return out.Encode(st.Out, d)
	case e.NoWait:
		st.Success(d.ID, "%s goes back to release %d: %s.", d.Project, d.RollbackTo, progress)
	default:
		st.Success(d.ID, "%s is back at release %d, as release %d.", d.Project, d.RollbackTo, d.Number)
	}
	return nil
}

// awaitOldVersion waits for an app that was back at its revision already, after a failed update.
func awaitOldVersion(ctx context.Context, e *apply.Env, a app.App, print func(app.Status, string) error) error {
	if e.NoWait {
		return printBegun(ctx, e.Brain, a.Name, print)
	}
	s, err := await.Ready(ctx, e, a.Name, app.Status{})
	if err != nil {
		return err
	}
	return print(s, fmt.Sprintf("%s is back at revision %d with %s.", a.Name, a.Revision, human.Instances(a.DesiredInstances())))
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
