package tasks

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

func newCancelTask(st *cmdutil.Streams, name string) *cobra.Command {
	return newTaskCommand(st, "cancelled", &cobra.Command{
		Use:     name + " TASK…",
		Short:   "Cancel pending or running tasks",
		Long:    "Cancel pending or running tasks and wait until their containers have stopped. They count as failed, and their history is kept.",
		Example: st.Program + " task cancel migrate",
	}, func(ctx context.Context, b *client.Client, name string, wait bool) error {
		if _, err := b.CancelTask(ctx, name); err != nil || !wait {
			return err
		}
		return await.TaskStopped(ctx, b, name)
	})
}

func newDeleteTask(st *cmdutil.Streams, name string) *cobra.Command {
	return newTaskCommand(st, "deleted", &cobra.Command{
		Use:     name + " TASK…",
		Short:   "Delete tasks, cancelling any that are running",
		Long:    "Delete tasks and their results. Pending and running ones are cancelled first.",
		Example: st.Program + " task remove migrate backup-17",
	}, func(ctx context.Context, b *client.Client, name string, wait bool) error {
		if wait {
			if err := cancelAndWait(ctx, b, name); err != nil && !errors.Is(err, app.ErrConflict) { // it had already ended
				return err
			}
		}
		return b.DeleteTask(ctx, name)
	})
}

func cancelAndWait(ctx context.Context, b *client.Client, name string) error {
	if _, err := b.CancelTask(ctx, name); err != nil {
		return err
	}
	return await.TaskStopped(ctx, b, name)
}

// newTaskCommand completes a command that calls do for each of its arguments, and continues
// after a failure. done is a past participle.
func newTaskCommand(st *cmdutil.Streams, done string, cmd *cobra.Command, do func(
	ctx context.Context, b *client.Client, name string, wait bool,
) error) *cobra.Command {
	var w cmdutil.WaitFlags
	cmd.Args = cmdutil.RangeArgs(1, -1, "the name of at least one TASK")
	w.Register(cmd)

	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if err := w.Check(cmd); err != nil {
			return err
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}

		ctx, stop := context.WithTimeout(cmd.Context(), w.Timeout)
		defer stop()

		verb, _, _ := strings.Cut(cmd.Name(), "-")
		all := cmdutil.Batch{St: st, Items: "tasks", Done: done}
		all.Each(names, func(name string) error {
			err := do(ctx, b, name, !w.NoWait)
			if errors.Is(err, context.DeadlineExceeded) {
				return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("%s is still stopping after %v; Lattice keeps stopping it", name, w.Timeout))
			}
			if err != nil {
				return taskError(st, verb+" "+name, err)
			}
			st.Success(name, "%s %s.", name, done)
			return nil
		})
		return all.Outcome(len(names))
	}
	return cmd
}
