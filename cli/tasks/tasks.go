package tasks

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newTasks(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List tasks, newest first",
		Long: `List pending, running and finished tasks, newest first. Finished tasks are deleted after a while.

Image builds are tasks too, but only --builds lists them.`,
		Example: st.Program + " tasks\n" + st.Program + " tasks --builds\n" + st.Program + " tasks -o json",
	}

	builds := cmd.Flags().Bool("builds", false, "list image builds instead")
	return cmdutil.ListCommand(st, cmd, cmdutil.List[app.Task]{
		Items: "tasks",
		Table: taskTable,
		Fetch: func(c *client.Client, ctx context.Context) ([]app.Task, error) {
			all, err := c.Tasks(ctx)
			return slices.DeleteFunc(all, func(t app.Task) bool { return t.Build != nil != *builds }), err
		},
		Name: func(t app.Task) string { return t.Name },
		App:  func(t app.Task) string { return t.Name },
		None: "No tasks. Run one: " + st.Program + " run lattice/hello -- /bin/hello task",
	})
}

func taskTable(tasks []app.Task) *cmdutil.Table {
	now := time.Now()
	var tb cmdutil.Table
	tb.Header("Task", "State", "Exit", "Cell", "Image", "Age", "Took", "Reason")

	for _, t := range tasks {
		took := "-"
		if !t.StartedAt.IsZero() {
			took = human.Age(taskDuration(t, now))
		}
		tb.Row(cmdutil.Styled(t.Name, cmdutil.Bold), taskState(t), exitText(t.ExitCode),
			cmdutil.OrDash(t.Cell()), t.App.Image, human.Age(now.Sub(t.CreatedAt)), took, cmdutil.OrDash(t.Reason))
	}
	return &tb
}

// taskHint returns a hint for an error about a task.
func taskHint(st *cmdutil.Streams, err error) string {
	switch {
	case errors.Is(err, app.ErrNotFound):
		return "'" + st.Program + " tasks' lists the tasks"
	case errors.Is(err, app.ErrExists):
		return "choose another name, or delete it first with '" + st.Program + " task remove TASK'"
	case errors.Is(err, app.ErrConflict):
		return "'" + st.Program + " task remove TASK' deletes a finished task"
	}
	return ""
}
