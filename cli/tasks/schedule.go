package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

func newScheduleAdd(st *cmdutil.Streams) *cobra.Command {
	var f taskFlags
	var zone string
	var keep int
	concurrency := string(app.AllowConcurrent)

	cmd := &cobra.Command{
		Use:   `add SCHEDULE "CRON" IMAGE [-- COMMAND ARGS…]`,
		Short: "Run an image as a task on a schedule",
		Long: `Run an image as a task on a schedule. The tasks are called SCHEDULE-1, SCHEDULE-2 and so on.

CRON is "MINUTE HOUR DAY MONTH WEEKDAY" as in crontab, optionally with SECOND in front, or
@hourly, @daily, @weekly, @monthly, @yearly or @every DURATION.

A daily task runs exactly once when daylight saving time changes. If its time is skipped, it runs
right after the change, and if its time occurs twice, it runs the first time.

If runs were missed while the brain was down, a single task catches up. Tasks may
overlap unless --concurrency says otherwise.

With --as APP instead of IMAGE, each task gets the image, variables, secrets, services and
shared volumes that the app has at that time. Runs are skipped while the app is stopped.`,
		Example: st.Program + ` schedule add backup "30 3 * * *" team/backup --time-zone Europe/Berlin --timeout 1h -- backup --all` + "\n" +
			st.Program + ` schedule add tick "@every 10m" lattice/hello --concurrency forbid -- /bin/hello task` + "\n" +
			st.Program + ` schedule add digest @daily --as web -- flask send-digest`,
		DisableFlagsInUseLine: true,
		Args: func(cmd *cobra.Command, got []string) error {
			return f.checkArgs(cmd, got, 2, "NAME, CRON in quotes, and ")
		},
	}

	f.register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&zone, "time-zone", "", "time `ZONE`, such as Europe/Berlin (default: UTC)")
	fl.StringVar(&concurrency, "concurrency", concurrency,
		"`POLICY` if the previous task is still running: allow, forbid (skip this run) or replace (cancel it)")
	fl.IntVar(&keep, "keep", app.DefaultKeepTasks, "keep the last `N` finished tasks")
	cmdutil.AdviseOnFlags(cmd, "a app schedule name", runAsAdvice+`, as in 'ltc schedule add NAME "0 3 * * *" --as APP -- COMMAND'`)
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		workload, err := f.takeApp(cmd, st, args[2:])
		if err != nil {
			return err
		}
		ctx, b, t, err := f.prepare(cmd, st, workload)
		if err != nil {
			return err
		}

		sch, err := b.CreateSchedule(ctx, app.Schedule{
			Name:        f.inAppsProject(st, args[0]),
			Cron:        args[1],
			TimeZone:    zone,
			Concurrency: app.ConcurrencyPolicy(concurrency),
			KeepTasks:   keep,
			Task:        t,
		})
		if err != nil {
			return scheduleError(st, "schedule "+args[0], err)
		}
		if *out != cmdutil.AsTable {
			return out.Encode(st.Out, sch)
		}

		st.Success(sch.Name, "%s is scheduled. Next run: %s.", sch.Name, timeIn(sch.NextAt, sch.TimeZone))
		return nil
	}
	return cmd
}

func newScheduleRun(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run SCHEDULE",
		Short: "Run a schedule's task now",
		Long: `Run a schedule's task now: print its output and exit with its exit code, or with 125 if it failed
without one. If you leave with Ctrl-C, it keeps running.

The task has the same rights as in a regular run, and the next run stays when it was. If the previous
task is still running, the schedule's --concurrency decides what happens.`,
		Example: st.Program + " schedule run backup\n" + st.Program + " schedule run digest --detach",
		Args:    cmdutil.RangeArgs(1, 1, "SCHEDULE"),
	}

	detach := cmd.Flags().Bool("detach", false, "print the task's name and exit without waiting")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		t, err := b.RunSchedule(ctx, args[0])
		if err != nil {
			return scheduleError(st, "run the schedule "+args[0], err)
		}
		if *detach {
			return printSubmitted(st, t, *out)
		}

		follower := taskFollower{st: st, brain: b, name: t.Name, out: *out}
		return follower.run(ctx)
	})
	return cmd
}

func newScheduleRemove(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "remove SCHEDULE…",
		Short:   "Delete schedules",
		Long:    "Delete schedules. Their tasks are kept, including running ones.",
		Example: st.Program + " schedule remove backup",
		Args:    cmdutil.RangeArgs(1, -1, "at least one SCHEDULE"),
		RunE:    func(cmd *cobra.Command, names []string) error { return unschedule(cmd, st, names) },
	}
}

func unschedule(cmd *cobra.Command, st *cmdutil.Streams, names []string) error {
	b, err := cmdutil.Client()
	if err != nil {
		return err
	}

	all := cmdutil.Batch{St: st, Items: "schedules", Done: "deleted"}
	all.Each(names, func(name string) error {
		if err := b.RemoveSchedule(cmd.Context(), name); err != nil {
			return scheduleError(st, "remove the schedule "+name, err)
		}
		st.Success(name, "%s is no longer scheduled.", name)
		return nil
	})
	return all.Outcome(len(names))
}

func newScheduleList(st *cmdutil.Streams) *cobra.Command {
	name := func(s app.Schedule) string { return s.Name }
	cmd := &cobra.Command{Use: "list", Short: "List schedules", Example: st.Program + " schedules"}
	return cmdutil.ListCommand(st, cmd, cmdutil.List[app.Schedule]{
		Items: "schedules",
		Fetch: (*client.Client).Schedules,
		Table: scheduleTable,
		Name:  name,
		App:   name,
		None:  "No schedules. Create one: " + st.Program + ` schedule add tick "@every 10m" lattice/hello -- /bin/hello task`,
	})
}

func newScheduleShow(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show SCHEDULE",
		Short:   "Show a schedule and its past runs",
		Example: st.Program + " schedule show backup",
		Args:    cmdutil.RangeArgs(1, 1, "SCHEDULE"),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = cmdutil.WithClient(func(ctx context.Context, b *client.Client, args []string) error {
		sch, err := b.Schedule(ctx, args[0])
		switch {
		case err != nil:
			return scheduleError(st, "schedule "+args[0], err)
		case *out != cmdutil.AsTable:
			return out.Encode(st.Out, sch)
		case !st.Quiet:
			writeSchedule(st.Out, sch)
			return nil
		}

		for _, r := range slices.Backward(sch.History) {
			if r.Task != "" {
				fmt.Fprintln(st.Out, r.Task)
			}
		}
		return nil
	})
	return cmd
}

func scheduleTable(all []app.Schedule) *cmdutil.Table {
	var tb cmdutil.Table
	tb.Header("Schedule", "Cron", "Zone", "Image", "Last", "Next", "Tasks")
	for _, s := range all {
		zone := s.TimeZone
		if zone == "" {
			zone = "UTC"
		}
		tb.Row(cmdutil.Styled(s.Name, cmdutil.Bold), s.Cron, zone, scheduleImage(s),
			timeIn(s.LastAt, s.TimeZone), timeIn(s.NextAt, s.TimeZone), s.Runs)
	}
	return &tb
}

// scheduleImage returns the image of a schedule, with advice if the tag has moved.
func scheduleImage(s app.Schedule) string {
	if s.Task.As != "" {
		return "as " + s.Task.As
	}
	if s.NewerImage {
		return s.Task.App.Image + " (the tag has moved: create the schedule again to run the newer image)"
	}
	return s.Task.App.Image
}

func writeSchedule(w *cmdutil.Screen, s app.Schedule) {
	fmt.Fprintln(w, w.Paint(cmdutil.Bold, s.Name))
	var tb cmdutil.Table
	line := func(name string, value any) { tb.Row("", name, value) }
	line("Cron", s.Cron)
	line("Next", timeIn(s.NextAt, s.TimeZone))
	line("Image", scheduleImage(s))
	if len(s.Task.App.Command) > 0 {
		line("Command", human.Command(s.Task.App.Command))
	}

	line("Concurrency", s.Concurrency)
	line("Keeps", fmt.Sprintf("the last %d finished tasks", s.KeepTasks))
	tb.Write(w)
	if len(s.History) == 0 {
		return
	}

	io.WriteString(w, "\n")
	var h cmdutil.Table
	h.Header("Time", "Task", "State", "Remarks")
	for _, r := range slices.Backward(s.History) {
		h.Row(timeIn(r.At, s.TimeZone), cmdutil.OrDash(r.Task), runState(r), cmdutil.OrDash(runRemarks(r)))
	}
	h.Write(w)
}

func runState(r app.ScheduleRun) cmdutil.Field {
	switch {
	case r.Task == "":
		return cmdutil.Styled("SKIPPED", cmdutil.Yellow)
	case r.Failed:
		return cmdutil.Styled("FAILED", cmdutil.Red)
	case r.State == app.Completed:
		return cmdutil.Styled(string(r.State), cmdutil.Green)
	case r.State == "":
		return cmdutil.Styled("GONE", cmdutil.Gray)
	}

	return cmdutil.Styled(r.State.Text(), cmdutil.Yellow)
}

func runRemarks(r app.ScheduleRun) string {
	var all []string
	if r.Note != "" {
		all = append(all, r.Note)
	}
	if r.Missed > 0 {
		all = append(all, fmt.Sprintf("%d earlier runs were missed", r.Missed))
	}
	if r.Reason != "" {
		all = append(all, r.Reason)
	}
	return strings.Join(all, "; ")
}

// timeIn formats t in a time zone; "-" if t is zero.
func timeIn(t time.Time, zone string) string {
	if t.IsZero() {
		return "-"
	}
	if loc, err := time.LoadLocation(zone); err == nil {
		t = t.In(loc)
	}
	return t.Format(time.DateTime + " MST")
}

func scheduleError(st *cmdutil.Streams, what string, err error) error {
	f := &cmdutil.Failure{Code: cmdutil.ExitCode(err), Err: fmt.Errorf("%s: %w", what, err)}
	switch {
	case errors.Is(err, app.ErrNotFound):
		f.Hint = "'" + st.Program + " schedules' lists the schedules"
	case errors.Is(err, app.ErrExists):
		f.Hint = "delete it first with '" + st.Program + " schedule remove NAME', or choose another name"
	}
	return f
}
