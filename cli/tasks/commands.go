package tasks

import (
	"github.com/spf13/cobra"

	"lattice/cli/cmdutil"
)

// Commands returns the commands for tasks and schedules.
func Commands(st *cmdutil.Streams) []*cobra.Command {
	task := &cobra.Command{
		Use:     "task",
		Aliases: []string{"tk"},
		Short:   "List, inspect and cancel the tasks that 'run' has started",
		Example: st.Program + " tasks\n" + st.Program + " task show migrate\n" + st.Program + " task cancel migrate",
	}
	task.AddCommand(newTasks(st), newTask(st), newCancelTask(st, "cancel"), newDeleteTask(st, "remove"))

	schedule := &cobra.Command{
		Use:     "schedule",
		Short:   "Run tasks on a schedule, as cron does",
		Example: st.Program + ` schedule add digest @daily --as web -- flask send-digest` + "\n" + st.Program + " schedules",
	}
	schedule.AddCommand(newScheduleAdd(st), newScheduleList(st), newScheduleShow(st), newScheduleRun(st), newScheduleRemove(st))

	cancel, remove := newCancelTask(st, "cancel-task"), newDeleteTask(st, "delete-task")
	cancel.Aliases, remove.Aliases = []string{"ct"}, []string{"dt"}
	return []*cobra.Command{newRun(st), task, schedule, newSubmitTask(st), cancel, remove}
}
