package apps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newLogs(st *cmdutil.Streams) *cobra.Command {
	t := client.LogTail{Warn: st.Warn}
	var once, follow, summary bool
	cmd := &cobra.Command{
		Use:     "logs [APP|TASK]…",
		Aliases: []string{"lg"},
		Short:   "Search and stream the logs of apps and tasks",
		Long: `Print the logs of apps and tasks in chronological order, then follow new lines until you
press Ctrl-C. Without a name, print the whole project's logs.

--where selects JSON lines by any field, and requests by status, duration, method, host,
path, pattern (such as /orders/:id) or client.

TIME is either relative (90s, 15m, 2h or 3d ago) or a local time: 14:30, 2026-12-24,
"2026-12-24 14:30". RFC 3339 works too.`,
		Example: strings.ReplaceAll(`ltc logs hello
ltc logs web api --since 2d --grep '(?i)timeout' --no-follow
ltc logs web --since 14:30 --until 14:35 --index 2 --stream stderr
ltc logs --project shop --where level=error
ltc logs web --where 'status>=500' --where 'duration>2s'
ltc logs --project shop --summary --since 12h`, "ltc", st.Program),
		Args: cobra.ArbitraryArgs,
	}

	cmd.Flags().IntVarP(&t.Lines, "lines", "n", 100, "start with the last `N` matching lines; -1 for all, the default with --since")
	cmd.Flags().BoolVar(&once, "no-follow", false, "print the existing lines and exit")
	cmd.Flags().BoolVarP(&follow, "follow", "f", true, "keep printing new lines")
	tail := cmd.Flags().String("tail", "", "as in Docker, print the last `N` lines, or all, and exit unless -f is given; on its own, follow")
	cmd.Flag("tail").NoOptDefVal = "follow"
	cmdutil.AdviseOnFlags(cmd, "t timestamps", "'ltc logs APP' follows the logs, and always shows times")
	cmd.Flags().BoolVar(&summary, "summary", false, "show the slowest and failing paths instead, by default of the last 24 hours")
	filter := logFilterFlags(cmd)
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, names []string) (err error) {
		if *tail != "" && *tail != "follow" {
			if err := cmd.Flags().Set("lines", strings.Replace(*tail, "all", "-1", 1)); err != nil {
				return cmdutil.UsageError(cmd, "--tail %q: use a number or all", *tail)
			}
			follow = follow && cmd.Flags().Changed("follow")
		}
		if t.Lines < client.AllLines {
			return cmdutil.UsageError(cmd, "--lines %d: must be 0 or more, or -1 for all", t.Lines)
		}
		project := ""
		if len(names) == 0 {
			project = st.ProjectHere()
		}
		if len(names) == 0 && project == "" {
			return cmdutil.UsageError(cmd, "logs needs APP or --project")
		}
		if t.Filter, err = filter(time.Now()); err != nil {
			return cmdutil.UsageError(cmd, "%v", err)
		}
		if summary {
			return runLogSummary(cmd, st, *out, project, names, t.Filter)
		}
		if !t.Filter.Since.IsZero() && !cmd.Flags().Changed("lines") {
			t.Lines = client.AllLines
		}

		t.Emit = logPrinter(st, *out)
		if len(names) != 1 && *out == cmdutil.AsTable {
			t.Emit = namedLogPrinter(st, names)
		}

		read := t.Follow
		if once || !follow || !t.Filter.Until.IsZero() {
			read = t.Last
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if err := selectLogs(cmd.Context(), &t, b, names, project); err != nil {
			return fmt.Errorf("logs of %s: %w", t.App, err)
		}
		if err := b.CheckLeader(cmd.Context()); err != nil {
			return fmt.Errorf("logs of %s: %w", t.App, err)
		}
		if err := read(cmd.Context()); err != nil {
			return withScheduleHint(cmd.Context(), st, b, names, fmt.Errorf("logs of %s: %w", t.App, err))
		}
		return nil
	}
	return cmd
}

// withScheduleHint returns the error of reading the logs of names. If one of them is a schedule, it says where that has its logs.
func withScheduleHint(ctx context.Context, st *cmdutil.Streams, b *client.Client, names []string, err error) error {
	if !errors.Is(err, app.ErrNotFound) {
		return err
	}

	for _, name := range names {
		if _, missing := b.Schedule(ctx, name); missing == nil {
			hint := fmt.Sprintf("%[2]s is a schedule: '%[1]s schedule show %[2]s' lists its tasks, and '%[1]s logs TASK' shows the output of one",
				st.Program, name)
			return &cmdutil.Failure{Code: cmdutil.ExitCommand, Err: err, Hint: hint}
		}
	}
	return err
}

// selectLogs lets t read the logs of names, or of the project if there are none.
func selectLogs(ctx context.Context, t *client.LogTail, b *client.Client, names []string, project string) error {
	switch len(names) {
	case 0:
		t.App = project
		t.Logs = b.LogsOfProject
	case 1:
		t.App = names[0]
		t.Logs = b.Logs
		for _, index := range t.Filter.Indexes {
			if err := checkInstance(ctx, b, t.App, index); err != nil {
				return err
			}
		}
	default:
		t.App = strings.Join(names, ", ")
		t.Logs = func(ctx context.Context, _ string, o api.LogOptions, each func(app.LogLine) error) error {
			return b.LogsOfApps(ctx, names, o, each)
		}
	}

	return nil
}

// namedLogPrinter returns a function that prints log lines after the names of their apps.
func namedLogPrinter(st *cmdutil.Streams, expected []string) func(app.LogLine) error {
	typed := map[string]string{}
	width := 0
	column := func(name string) string {
		if typed[name] == "" {
			typed[name] = st.Out.Sanitize(st.TypedName(name))
			width = max(width, len(typed[name]))
		}
		return fmt.Sprintf("%-*s ", width, typed[name])
	}

	for _, name := range expected {
		column(name)
	}

	return func(l app.LogLine) error {
		_, err := io.WriteString(st.Out, column(l.App)+logText(st.Out, l)+"\n")
		return err
	}
}

// checkInstance returns an error if an app neither has an instance with that index nor lines of it.
func checkInstance(ctx context.Context, b *client.Client, name string, index int) error {
	s, err := b.App(ctx, name)
	if errors.Is(err, app.ErrNotFound) {
		return nil // a task, or an app that was removed: Logs knows more
	}
	if err != nil || index < s.App.DesiredInstances() {
		return err
	}

	known := slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.Index == index })
	err = b.Logs(ctx, name, api.LogOptions{Lines: 1, LogFilter: app.LogFilter{Indexes: []int{index}}}, func(l app.LogLine) error {
		known = known || l.Index == index
		return nil
	})
	if err == nil && !known {
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("it has no instance %d, and never had", index))
	}
	return err
}

// logPrinter returns a function that prints log lines to st.out.
func logPrinter(st *cmdutil.Streams, f cmdutil.Format) func(app.LogLine) error {
	return cmdutil.StreamPrinter(st.Out, f, func(l app.LogLine) string { return logText(st.Out, l) })
}

// logText formats l as MM/DD hh:mm:ss.cc [SOURCE|INSTANCE] message, in local time.
func logText(s *cmdutil.Screen, l app.LogLine) string {
	var mark string
	if l.Stream == app.Stderr {
		mark = s.Paint(cmdutil.Red, "ERR") + " "
	}
	return fmt.Sprintf("%s [%s|%s] %s%s", s.Paint(cmdutil.Cyan, l.At.Local().Format("01/02 15:04:05.00")),
		s.Paint(cmdutil.Yellow, l.Source), s.Paint(cmdutil.Yellow, fmt.Sprint(l.Index)), mark, s.Sanitize(l.Text))
}
