package cluster

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/cli/cmdutil"
	"lattice/cli/tui"
)

// NewTop returns the command that shows the resource usage of instances.
func NewTop(st *cmdutil.Streams) *cobra.Command {
	order := string(tui.ByCPU)
	lines := 0
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show the resource usage of instances, highest first",
		Long: "Show the resource usage of instances, highest first, and keep it updated. It is printed once if the output\n" +
			"is not a terminal, or with --output or --lines.",
		Example: st.Program + " app top\n" + st.Program + " app top --sort memory --lines 10\n" + st.Program + " app top --output json",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().StringVar(&order, "sort", order, "sort by `COLUMN`: cpu, memory, disk, crashes or name")
	cmd.Flags().IntVarP(&lines, "lines", "n", 0, "print the first `N` instances once; 0 for all")
	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		by := tui.Order(order)
		switch {
		case !slices.Contains(tui.Orders(), by):
			return cmdutil.UsageError(cmd, "--sort %q: must be cpu, memory, disk, crashes or name", order)
		case lines < 0:
			return cmdutil.UsageError(cmd, "--lines %d: must not be negative", lines)
		}

		b, err := cmdutil.Client()
		if err != nil {
			return err
		}
		if st.Out.TTY && *out == cmdutil.AsTable && !st.Quiet && !cmd.Flags().Changed("lines") {
			return tui.Top(cmd.Context(), b, by, st.ListFilter(), st.In, st.Out.W)
		}

		apps, err := b.Apps(cmd.Context())
		if err != nil {
			return fmt.Errorf("top: %w", err)
		}

		all := []app.Instance{}
		for _, s := range cmdutil.InCurrentProject(st, apps, func(s app.Status) string { return s.App.Name }) {
			all = append(all, s.Instances...)
		}

		tui.Sort(all, by)
		if lines > 0 {
			all = all[:min(lines, len(all))]
		}
		return cmdutil.PrintList(st, *out, all, app.Instance.Name, topTable, "")
	}
	return cmd
}

func topTable(all []app.Instance) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("Instance", "Cell", "State", "CPU", "Memory", "Disk", "Crashes")
	for _, in := range all {
		t.Row(cmdutil.Styled(in.Name(), cmdutil.Bold), cmdutil.OrDash(in.Cell), cmdutil.StateField(in),
			cmdutil.CPUText(in), cmdutil.MemoryText(in), cmdutil.DiskText(in), in.Crashes)
	}
	return &t
}
