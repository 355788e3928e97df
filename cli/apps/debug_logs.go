package apps

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cli/cmdutil"
)

func newDebugLogs(st *cmdutil.Streams) *cobra.Command {
	t := client.LogTail{App: "lattice"}
	var once, raw bool
	var cell string

	cmd := &cobra.Command{
		Use:     "debug-logs",
		Aliases: []string{"dl"},
		Short:   "Stream Lattice's own logs from all nodes",
		Long: `Stream Lattice's own logs from the brain and all cells, until you press
Ctrl-C. Each node's --log-level decides how much it logs.`,
		Example: st.Program + " debug-logs\n" + st.Program + " debug-logs --cell cell-2 -n 1000 --no-follow",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().IntVarP(&t.Lines, "lines", "n", 100, "start with the last `N` lines; -1 for all")
	cmd.Flags().BoolVar(&once, "no-follow", false, "print the existing lines and exit")
	cmd.Flags().BoolVarP(&raw, "raw", "r", false, "print plain lines without colours")
	cmd.Flags().StringVar(&cell, "cell", "", "only show the node with this `ID`; a brain without a cell is called brain")
	out := cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if t.Lines < client.AllLines {
			return cmdutil.UsageError(cmd, "--lines %d: must be 0 or more, or -1 for all", t.Lines)
		}

		c, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if err := checkNode(cmd.Context(), c, cell); err != nil {
			return fmt.Errorf("debug logs: %w", err)
		}

		t.Logs = func(ctx context.Context, _ string, o api.LogOptions, each func(app.LogLine) error) error {
			return c.DebugLogs(ctx, o, each)
		}
		show := logPrinter(st, *out)
		if *out == cmdutil.AsTable {
			show = func(l app.LogLine) error { return printDebugLine(st, l, raw) }
		}
		t.Emit = show
		if cell != "" {
			t.Filter.Sources = []string{cell}
		}

		t.Warn = func(format string, args ...any) { st.Warn(format, args...) }
		follow := t.Follow
		if once {
			follow = t.Last
		}
		if err := follow(cmd.Context()); err != nil {
			return fmt.Errorf("debug logs: %w", err)
		}
		return nil
	}
	return cmd
}

// checkNode returns an error if an ID belongs to neither a cell nor a brain. An
// empty ID stands for all.
func checkNode(ctx context.Context, c *client.Client, id string) error {
	if id == "" || id == "brain" {
		return c.CheckLeader(ctx)
	}

	cells, err := c.Cells(ctx)
	if err != nil {
		return err
	}

	names := []string{"brain"}
	for _, cell := range cells {
		names = append(names, cell.ID)
	}
	if !slices.Contains(names, id) {
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("there is no node %s: choose one of %s", id, strings.Join(names, ", ")))
	}
	return nil
}

// printDebugLine prints a line as time, node, level, message.
func printDebugLine(st *cmdutil.Streams, l app.LogLine, raw bool) error {
	text := st.Out.Sanitize(l.Text)
	if raw {
		_, err := fmt.Fprintf(st.Out, "%s %s %s\n", l.At.Format("2006-01-02T15:04:05.000Z07:00"), l.Source, l.Text)
		return err
	}

	level, rest, _ := strings.Cut(text, " ")
	as := map[string]cmdutil.Style{"DEBUG": cmdutil.Gray, "INFO": cmdutil.Plain, "WARN": cmdutil.Yellow, "ERROR": cmdutil.Red}[level]
	_, err := io.WriteString(st.Out, fmt.Sprintf("%s [%s] %s %s\n", st.Out.Paint(cmdutil.Cyan, l.At.Local().Format("01/02 15:04:05.00")),
		st.Out.Paint(cmdutil.Yellow, l.Source), st.Out.Paint(as, fmt.Sprintf("%-5s", level)), rest))
	return err
}
