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
	"lattice/app/human"
	"lattice/apply/control"
	"lattice/cli/cmdutil"
)

func newRemove(st *cmdutil.Streams) *cobra.Command {
	var w cmdutil.WaitFlags
	var force, yes, volumes bool
	cmd := &cobra.Command{
		Use:     "remove APP…",
		Aliases: []string{"rm", "delete"},
		Short:   "Remove apps",
		Long: `Remove apps and wait until their instances have stopped. Their volumes are kept for a
future app of the same name, unless --volumes is given. A shared volume is deleted with the last
app that uses it, unless a Compose service has it as an external volume or as the copy of a directory.

APP may be a quoted pattern with * and ?. Apps that match a pattern are only removed after
confirmation; without a terminal, --yes is needed.`,
		Example: st.Program + " remove hello\n" +
			st.Program + " remove web worker --no-wait\n" +
			st.Program + " remove 'test-*'\n" +
			st.Program + " remove 'test-*' --yes\n" +
			st.Program + " remove redis --volumes",
		Args: cmdutil.RangeArgs(1, -1, "the name of at least one APP"),
	}

	w.Register(cmd)
	cmd.Flags().BoolVarP(&force, "force", "f", false, "don't ask, and ignore apps that don't exist")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	cmdutil.AdviseOnFlags(cmd, "confirm", "'ltc remove APP' needs no confirmation")
	cmd.Flags().BoolVar(&volumes, "volumes", false, "also delete their volumes, whose data is kept for up to seven days")

	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if names, err = confirmPatterns(cmd.Context(), st, b, names, force || yes); err != nil {
			return err
		}

		services, _ := b.Services(cmd.Context()) // the removal reports the error
		databases := slices.DeleteFunc(services, func(s app.Service) bool { return s.Server == nil || !slices.Contains(names, s.Name) })
		for _, s := range databases { // last, because the other apps may be bound to them
			names = append(slices.DeleteFunc(names, func(name string) bool { return name == s.Name }), s.Name)
		}

		if volumes {
			noteKept, err := st.WatchDeletions(cmd.Context(), b, cmdutil.ProjectsOf(names)...)
			if err != nil {
				return err
			}
			defer noteKept()
		}
		deleted, err := control.Remove(cmd.Context(), newEngine(st, b, w), names, control.RemoveOptions{Volumes: volumes, IgnoreMissing: force})
		for _, s := range databases {
			if !volumes && slices.Contains(deleted, s.Name) {
				noteKeptData(st, s)
			}
		}
		if w.NoWait && st.Quiet {
			fmt.Fprintln(st.Out, strings.Join(deleted, "\n"))
		}
		return err
	}
	return cmd
}

// confirmPatterns replaces patterns in names with the matching apps. The user is asked first, because a pattern may
// match more than expected.
func confirmPatterns(ctx context.Context, st *cmdutil.Streams, b *client.Client, names []string, force bool) ([]string, error) {
	if !cmdutil.HasPatterns(names) {
		return names, nil
	}

	found, err := cmdutil.ExpandPatterns(ctx, b, names)
	if err != nil || len(found) == 0 || force {
		return found, err
	}
	if !st.CanPrompt() {
		return nil, &cmdutil.Failure{
			Code: cmdutil.ExitSyntax,
			Err:  fmt.Errorf("this would remove %s%s: %s", human.Count(len(found), "app"), st.InCluster(), strings.Join(found, ", ")),
			Hint: "confirm it with --yes or --force",
		}
	}
	if !st.Confirm(fmt.Sprintf("Remove %s%s: %s?", human.Count(len(found), "app"), st.InCluster(), strings.Join(found, ", "))) {
		return nil, cmdutil.Fail(cmdutil.ExitCommand, errors.New("no apps were removed"))
	}
	return found, nil
}
