package cli

import (
	"maps"
	"slices"
	"strings"

	"lattice/cli/cmdutil"

	"github.com/spf13/cobra"
)

// targetCommands returns the commands that manage several targets.
func targetCommands(st *cmdutil.Streams) []*cobra.Command {
	return []*cobra.Command{newTargetList(st), newTargetUse(st), newTargetAdd(st), newTargetRemove(st)}
}

// A targetInfo is a target without its secrets.
type targetInfo struct {
	Name    string `json:"name"`
	Current bool   `json:"current"`
	URL     string `json:"url"`
	Domain  string `json:"domain"`
	Token   bool   `json:"token"` // whether there is a token
	CA      bool   `json:"ca"`    // whether a CA is pinned
}

func newTargetList(st *cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List targets",
		Example: st.Program + " target list",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	out := cmdutil.FormatFlag(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		ts, err := cmdutil.LoadTargets()
		if err != nil {
			return err
		}

		lines := []targetInfo{}
		for _, name := range slices.Sorted(maps.Keys(ts.Targets)) {
			t := ts.Targets[name]
			lines = append(lines, targetInfo{name, name == ts.Current, t.URL, t.Domain, t.Token != "", t.CA != ""})
		}

		return cmdutil.PrintList(st, *out, lines, func(l targetInfo) string { return l.Name }, targetsTable,
			"No targets. Add one: "+st.Program+" target add NAME URL --token-file FILE")
	}
	return cmd
}

func targetsTable(lines []targetInfo) *cmdutil.Table {
	var t cmdutil.Table
	t.Header("", "Name", "URL", "Domain", "Token", "CA")
	for _, l := range lines {
		mark := map[bool]string{true: "*"}[l.Current]
		t.Row(cmdutil.Styled(mark, cmdutil.Green), cmdutil.Styled(l.Name, cmdutil.Bold), l.URL,
			cmdutil.OrDash(l.Domain), yesNo(l.Token, "set", "none"), yesNo(l.CA, "pinned", "the system's"))
	}
	return &t
}

func yesNo(is bool, yes, no string) string {
	if is {
		return yes
	}
	return no
}

func newTargetUse(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "use NAME",
		Short:   "Switch to another target",
		Long:    "Switch to another target. To use it for a single command, set LATTICE_TARGET=NAME.",
		Example: st.Program + " target use lab\nLATTICE_TARGET=lab " + st.Program + " list",
		Args:    cmdutil.RangeArgs(1, 1, "NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			ts, err := cmdutil.LoadTargets()
			if err != nil {
				return err
			}

			t, err := ts.Find(st, args[0])
			if err != nil {
				return err
			}

			ts.Current = args[0]
			if err := cmdutil.SaveTargets(ts); err != nil {
				return err
			}

			st.Success(args[0], "Switched to target %s (%s).", args[0], t.URL)
			return nil
		},
	}
}

func newTargetAdd(st *cmdutil.Streams) *cobra.Command {
	var f targetFlags
	var use bool
	cmd := &cobra.Command{
		Use:   "add NAME URL",
		Short: "Add or change a target",
		Long:  "Add or change a target. The first one becomes the current target; switch to others with 'target use'.",
		Example: st.Program + " target add lab https://10.0.0.5:7443 --token-file token\n" +
			st.Program + " target add lab https://10.0.0.5:7443 --use   # asks for the token",
		Args: cmdutil.RangeArgs(2, 2, "NAME and URL"),
	}

	f.register(cmd)
	cmd.Flags().BoolVar(&use, "use", false, "switch to it")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := cmdutil.MutuallyExclusive(cmd, "token-file", "token-stdin"); err != nil {
			return err
		}
		if args[0] == "" || strings.ContainsAny(args[0], " /:\t\n") {
			return cmdutil.UsageError(cmd, "invalid target name %q: it must be one word without / and :", args[0])
		}
		return setTarget(cmd, st, args[0], args[1], f, use)
	}
	return cmd
}

func newTargetRemove(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "remove NAME…",
		Short:   "Remove targets and their tokens",
		Example: st.Program + " target remove lab",
		Args:    cmdutil.RangeArgs(1, -1, "the name of at least one target"),
		RunE: func(_ *cobra.Command, names []string) error {
			ts, err := cmdutil.LoadTargets()
			if err != nil {
				return err
			}

			for _, name := range names {
				if _, err := ts.Find(st, name); err != nil {
					return err
				}
				delete(ts.Targets, name)
			}

			if err := cmdutil.SaveTargets(ts); err != nil {
				return err
			}
			for _, name := range names {
				st.Success(name, "Target %s removed.", name)
			}

			if _, ok := ts.Targets[ts.Current]; !ok && len(ts.Targets) > 0 {
				st.Info("No current target. Select one with '%s target use NAME'.", st.Program)
			}
			return nil
		},
	}
}
