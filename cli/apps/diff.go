package apps

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/cli/cmdutil"
)

func newDiff(st *cmdutil.Streams) *cobra.Command {
	a := applyCmd{st: st}
	var code bool
	cmd := &cobra.Command{
		Use:   "diff [-f FILE]",
		Short: "Show what 'apply' would change",
		Long: `Show how apps differ from files, which is what 'apply' would change. Values of
environment variables are not shown. Viewers can't read them, so for a viewer
every variable counts as changed.

Settings that were made by hand, and that 'apply' keeps, are listed separately.
They only count as differences with --reset. In JSON and YAML, an app that
only has such settings has the action "keep".`,
		Example: st.Program + " project diff -f web.yaml\n" + st.Program + " project diff -f apps/ --prune --exit-code",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	a.files.register(cmd)
	a.files.registerSet(cmd)
	cmd.Flags().BoolVar(&a.prune, "prune", false, "also show what 'apply --prune' would remove")
	cmd.Flags().BoolVar(&a.reset, "reset", false, "show what 'apply --reset' would change")
	cmd.Flags().BoolVar(&code, "exit-code", false, "exit with 1 if there are differences")
	a.out = cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := a.files.check(cmd); err != nil {
			return err
		}

		d, err := a.prepare(cmd.Context(), plan.Options{Prune: a.prune, Reset: a.reset, Preview: true})
		if err != nil {
			return err
		}

		drains, err := execute.PreviewLogDrains(cmd.Context(), a.engine, d)
		if err != nil {
			return err
		}

		changed := slices.DeleteFunc(slices.Clone(d.Steps), func(s plan.Step) bool { return s.Action == plan.Keep })
		listed := changed
		if *a.out != cmdutil.AsTable {
			listed = slices.DeleteFunc(slices.Clone(d.Steps), func(s plan.Step) bool { return s.Action == plan.Keep && len(s.ByHand) == 0 })
		}

		none := "No differences."
		if drains > 0 {
			none = "No differences in apps."
		}
		if *a.out == cmdutil.AsTable && len(listed) > 0 {
			for _, s := range listed {
				writeStep(st, s)
			}
		} else if err := cmdutil.PrintList(st, *a.out, listed, func(s plan.Step) string { return s.App }, nil, none); err != nil {
			return err
		}

		if *a.out == cmdutil.AsTable && !st.Quiet {
			writeByHand(st, d.Steps)
		}
		if code && len(changed)+drains > 0 {
			return cmdutil.Fail(cmdutil.ExitFailed, errors.New("there are differences"))
		}
		return nil
	}
	return cmd
}

// writeByHand lists the settings made by hand that the steps keep.
func writeByHand(st *cmdutil.Streams, steps []plan.Step) {
	for _, s := range steps {
		if len(s.ByHand) == 0 {
			continue
		}

		fmt.Fprintf(st.Out, "%s keeps what was set by hand:\n", st.Out.Paint(cmdutil.Bold, s.App))
		var t cmdutil.Table
		for _, c := range s.ByHand {
			t.Row("", c.What, fmt.Sprintf("%s  [file: %s]", c.To, c.From))
		}
		t.Write(st.Out)
	}
}
