package apps

import (
	"errors"
	"slices"

	"lattice/apply"
	"lattice/cli/cmdutil"

	"github.com/spf13/cobra"
)

func newDiff(st *cmdutil.Streams) *cobra.Command {
	a := applyCmd{st: st}
	var code bool
	cmd := &cobra.Command{
		Use:   "diff [-f FILE]",
		Short: "Show what 'apply' would change",
		Long: `Show how apps differ from files, which is what 'apply' would change. Values of
environment variables are not shown. Viewers can't read them, so for a viewer
every variable counts as changed.`,
		Example: st.Program + " diff -f web.yaml\n" + st.Program + " diff -f apps/ --prune --exit-code",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	a.files.register(cmd)
	a.files.registerSet(cmd)
	cmd.Flags().BoolVar(&a.prune, "prune", false, "also show what 'apply --prune' would remove")
	cmd.Flags().BoolVar(&code, "exit-code", false, "exit with 1 if there are differences")
	a.out = cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := a.files.check(cmd); err != nil {
			return err
		}

		d, err := a.prepare(cmd.Context(), apply.Options{Prune: a.prune, Preview: true})
		if err != nil {
			return err
		}

		drains, err := a.engine.PreviewLogDrains(cmd.Context(), d)
		if err != nil {
			return err
		}

		steps := slices.DeleteFunc(d.Steps, func(s apply.Step) bool { return s.Action == apply.Keep })
		show := func(s []apply.Step) error {
			for _, s := range s {
				writeStep(st, s)
			}
			return nil
		}

		none := "No differences."
		if drains > 0 {
			none = "No differences of apps."
		}
		if *a.out != cmdutil.AsTable || len(steps) == 0 {
			show = func(steps []apply.Step) error {
				return cmdutil.PrintList(st, *a.out, steps, func(s apply.Step) string { return s.App }, nil, none)
			}
		}
		if err := show(steps); err != nil {
			return err
		}
		if code && len(steps)+drains > 0 {
			return cmdutil.Fail(cmdutil.ExitFailed, errors.New("there are differences"))
		}
		return nil
	}
	return cmd
}
