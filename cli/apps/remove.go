package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newRemove(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	var force, volumes bool
	cmd := &cobra.Command{
		Use:     "remove APP…",
		Aliases: []string{"rm", "delete"},
		GroupID: cmdutil.GroupApps,
		Short:   "Remove apps",
		Long: `Remove apps and wait until their instances have stopped. Their volumes are kept for a
future app of the same name, unless --volumes is given. A volume that several apps of a project
share is deleted with the last of them.

APP may be a quoted pattern with * and ?. Apps that match a pattern are only removed after
confirmation; without a terminal, --force is needed.`,
		Example: st.Program + " remove hello\n" +
			st.Program + " remove web worker --no-wait\n" +
			st.Program + " remove 'test-*'\n" +
			st.Program + " remove 'test-*' --force\n" +
			st.Program + " remove redis --volumes",
		Args: cmdutil.RangeArgs(1, -1, "the name of at least one APP"),
	}
	w.Register(cmd)
	cmd.Flags().BoolVarP(&force, "force", "f", false, "don't ask, and ignore apps that don't exist")
	cmd.Flags().BoolVar(&volumes, "volumes", false, "also delete their volumes and all data in them")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}
		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if names, err = confirmPatterns(cmd.Context(), st, b, names, force); err != nil {
			return err
		}
		r := removeCmd{Batch: cmdutil.Batch{St: st, Items: "apps", Done: "removed"}, brain: b, force: force, volumes: volumes}
		return r.run(cmd.Context(), names, w)
	}
	return cmd
}

// confirmPatterns replaces patterns in names by the apps that they match. It asks the
// user first, because a pattern may match more than expected.
func confirmPatterns(ctx context.Context, st *cmdutil.Streams, b *client.Client, names []string, force bool) ([]string, error) {
	if !cmdutil.HasPatterns(names) {
		return names, nil
	}
	found, err := cmdutil.ExpandPatterns(ctx, b, names)
	if err != nil || len(found) == 0 || force {
		return found, err
	}
	if !st.CanPrompt() {
		return nil, &cmdutil.Failure{Code: cmdutil.ExitSyntax, Err: fmt.Errorf("this would remove %s: %s", app.CountText(len(found), "app"), strings.Join(found, ", ")), Hint: "confirm it with --force"}
	}
	if !st.Confirm(fmt.Sprintf("Remove %s: %s?", app.CountText(len(found), "app"), strings.Join(found, ", "))) {
		return nil, cmdutil.Fail(cmdutil.ExitCommand, errors.New("no apps were removed"))
	}
	return found, nil
}

// A removeCmd is one run of remove.
type removeCmd struct {
	cmdutil.Batch
	brain *client.Client
	force bool // ignore apps that don't exist

	volumes bool // delete the volumes, too
}

func (r *removeCmd) run(ctx context.Context, names []string, w cmdutil.WaitFlags) error {
	ctx, stop := context.WithTimeout(ctx, w.Timeout)
	defer stop()
	leaving := r.Each(names, func(name string) error {
		r.St.Info("Removing %s…", name)
		if err := r.brain.RemoveApp(ctx, name, r.volumes); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
		return nil
	})
	if r.force {
		r.Failed = slices.DeleteFunc(r.Failed, func(err error) bool { return errors.Is(err, app.ErrNotFound) })
	}
	switch {
	case !w.NoWait:
		r.Each(leaving, func(name string) error { return r.awaitGone(ctx, w, name) })
	case r.St.Quiet:
		fmt.Fprintln(r.St.Out, strings.Join(leaving, "\n"))
	}
	return r.Outcome(len(names))
}

// awaitGone waits until no instance of a deleted app is left. The brain reports the app
// until then.
func (r *removeCmd) awaitGone(ctx context.Context, w cmdutil.WaitFlags, name string) error {
	left := 0
	err := client.RetryStream(ctx, func(ctx context.Context) error {
		return r.brain.WatchApp(ctx, name, func(s app.Status) error {
			if left = len(s.Instances); left == 0 {
				return client.ErrDone
			}
			return nil
		})
	}, func(error) {})
	switch {
	case errors.Is(err, client.ErrDone), errors.Is(err, app.ErrNotFound):
		r.St.Success(name, "%s removed.", name)
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("remove %s: %s still stopping after %v; Lattice keeps stopping them", name, app.InstancesText(left), w.Timeout))
	}
	return fmt.Errorf("remove %s: %w", name, err)
}
