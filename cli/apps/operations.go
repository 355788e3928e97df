package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/cli/cmdutil"
)

func newOperation(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "operation",
		Short: "List, follow and cancel deploys, backups and other long work",
		Long: `Deploys, backups, restores, forks, upgrades and other long work are operations. Those that would disturb each other
in a project run one after the other, and one that waits says for what.

If the terminal is closed or the connection is lost, an operation goes on, unless it still needs your machine, as
'compose up' and an import do.`,
		Example: st.Program + " operations\n" + st.Program + " operation show 3f9a1c0b7e42\n" + st.Program + " operation cancel 3f9a1c0b7e42",
	}

	cmd.AddCommand(newOperationList(st), newOperationShow(st), newOperationCancel(st))
	return cmd
}

func newOperationList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the operations that are under way, and the last ones that have ended",
		Example: st.Program + " operations\n" + st.Program + " operation list --project shop",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, _ []string) error {
		all, err := c.Operations(ctx)
		if err != nil {
			return fmt.Errorf("list the operations: %w", err)
		}

		isListed := st.ListFilter()
		all = slices.DeleteFunc(all, func(o app.Operation) bool {
			isChosen := func(project string) bool { return isListed(app.JoinName(project, project)) }
			return len(o.Projects) > 0 && !slices.ContainsFunc(o.Projects, isChosen)
		})
		return cmdutil.PrintList(st, *out, all, func(o app.Operation) string { return o.ID }, operationsTable, "No operations.")
	})
	return cmd
}

func operationsTable(all []app.Operation) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("ID", "Kind", "Of", "State", "When", "Took", "By", "Step")
	for _, o := range all {
		state := cmdutil.Styled(string(o.State), cmdutil.Yellow)
		switch o.State {
		case app.OperationSucceeded:
			state.Style = cmdutil.Green
		case app.OperationFailed, app.OperationInterrupted:
			state.Style = cmdutil.Red
		}

		took := "-"
		if o.Ended() {
			took = human.Age(o.EndedAt.Sub(o.CreatedAt))
		}
		began := o.CreatedAt.Local().Format(time.DateTime)
		t.Row(o.ID, string(o.Kind), o.Target(), state, began, took, cmp.Or(o.User, "Lattice"), cmdutil.OrDash(o.Step))
	}
	return &t
}

func newOperationShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Follow an operation until it ends",
		Long: `Print the steps and the output of an operation, and follow it until it ends. The command fails unless it has succeeded.
Ctrl-C only stops following it.`,
		Example: st.Program + " operation show 3f9a1c0b7e42",
		Args:    cmdutil.RangeArgs(1, 1, "ID"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
		o, err := followOperation(ctx, st, c, args[0])
		if err != nil {
			return err
		}
		if *out != cmdutil.AsTable {
			if err := out.Encode(st.Out, o); err != nil {
				return err
			}
		}

		if o.State != app.OperationSucceeded {
			return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: errors.New(describeEnd(o))}
		}
		if *out == cmdutil.AsTable {
			st.Success(o.ID, "%s", describeEnd(o))
		}
		return nil
	})
	return cmd
}

func newOperationCancel(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "cancel ID",
		Short:   "Cancel an operation, and say what that has left",
		Example: st.Program + " operation cancel 3f9a1c0b7e42",
		Args:    cmdutil.RangeArgs(1, 1, "ID"),
		RunE: cmdutil.WithClient(func(ctx context.Context, c *client.Client, args []string) error {
			id := args[0]
			err := c.CancelOperation(ctx, id)
			if errors.Is(err, app.ErrNotFound) {
				return errOperationGone
			}
			if err != nil {
				return fmt.Errorf("cancel the operation: %w", err)
			}

			o, err := followOperation(ctx, st, c, id)
			switch {
			case errors.Is(err, errOperationGone):
				st.Success(id, "The deploy was cancelled. It had no new version for any app, so nothing is undone.")
			case err != nil:
				return err
			case o.State == app.OperationSucceeded:
				return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: errors.New("it was too late to cancel: " + describeEnd(o))}
			default:
				st.Success(id, "%s", describeEnd(o))
			}
			return nil
		}),
	}
}

var errOperationGone = errors.New("there is no such operation, or it was a deploy that has ended without changing an app: " +
	"'ltc operations' lists the last ones")

// followOperation prints the steps and the output of an operation, and returns it when it has ended.
func followOperation(ctx context.Context, st *cmdutil.Streams, c *client.Client, id string) (app.Operation, error) {
	untilRelease, stop := context.WithCancel(ctx)
	defer stop()

	progress := cmdutil.Progress{Streams: st}
	var last app.Operation
	o, err := c.FollowOperation(untilRelease, id, func(o app.Operation) {
		for _, line := range o.Output[max(0, len(o.Output)-(o.Lines-last.Lines)):] {
			apply.Relay(progress, line)
		}
		for _, step := range o.Steps {
			if !slices.Contains(last.Steps, step) {
				st.Info("%s %s", step.BeganAt.Local().Format(time.TimeOnly), step.Text)
			}
		}

		isSaid := len(o.Output) > 0 && strings.HasPrefix(o.Output[len(o.Output)-1], o.Step)
		isListed := len(o.Steps) > 0 && o.Steps[len(o.Steps)-1].Text == o.Step
		if o.Step != last.Step && o.Step != "" && !isSaid && !isListed {
			st.Info("%s", o.Step)
		}

		last = o
		if o.Release != 0 && o.State != app.OperationWaiting {
			stop()
		}
	})
	if errors.Is(err, app.ErrNotFound) {
		return o, errOperationGone
	}
	if o.Release == 0 {
		return o, err
	}
	return followRelease(ctx, progress, c, id)
}

// followRelease is followOperation for one that makes a release, which has the output.
func followRelease(ctx context.Context, progress apply.Progress, c *client.Client, id string) (app.Operation, error) {
	d, err := c.FollowRelease(ctx, id, func(text string) { apply.Relay(progress, text) })
	if errors.Is(err, app.ErrForbidden) { // viewers don't get the output
		return c.FollowOperation(ctx, id, func(app.Operation) {})
	}

	o := d.Operation()
	o.Error = d.Error
	return o, err
}

// cancelIfInterrupted cancels releases if the user has pressed Ctrl-C, and says what that has left.
func cancelIfInterrupted(ctx context.Context, st *cmdutil.Streams, c *client.Client, releases ...app.Release) {
	if !client.IsInterrupted(ctx) {
		return
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), client.CancelPatience)
	defer stop()

	st.Info("\nCancelling…")
	offsets := map[string]int64{}
	for _, d := range slices.Backward(releases) { // or the later ones would begin meanwhile
		// Without an offset, the output is only shown a second time.
		offsets[d.ID], _ = c.ReleaseOutputEnd(ctx, d.ID)
		if err := c.CancelRelease(ctx, d.ID); err != nil && !errors.Is(err, app.ErrConflict) {
			st.Warn("can't cancel release %d: %v", d.Number, err)
		}
	}

	for _, d := range releases {
		// The rest of the output says what is undone, and what a migration has left.
		ended, err := c.FollowReleaseFrom(ctx, d.ID, offsets[d.ID], func(text string) { apply.Relay(cmdutil.Progress{Streams: st}, text) })
		o := ended.Operation()
		if err != nil {
			st.Info("Release %d may still be running: '%s operation show %s' follows it.", d.Number, st.Program, d.ID)
			continue
		}
		if o.State == app.OperationSucceeded {
			st.Info("The %s of %s was complete already, so it stays. '%s release show %s' has its warnings, if any.",
				o.Kind, o.Target(), st.Program, d.ID)
			continue
		}
		st.Info("The %s of %s has ended as %s.", o.Kind, o.Target(), o.State)
	}
}

// describeEnd says how an operation has ended.
func describeEnd(o app.Operation) string {
	text := fmt.Sprintf("The %s of %s", o.Kind, o.Target())
	switch {
	case o.State == app.OperationSucceeded:
		return text + " has succeeded."
	case o.Error == "":
		return fmt.Sprintf("%s has ended as %s. You don't have the rights to see why.", text, o.State)
	}
	return fmt.Sprintf("%s has ended as %s: %s", text, o.State, o.Error)
}
