package cli

import (
	"cmp"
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
		Aliases: []string{"ls"},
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
			"No targets. Add one: "+st.Program+" target add NAME URL --token-file FILE --ca FILE")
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
		Example: st.Program + " target add lab https://10.0.0.5:7443 --token-file token --ca ca.pem\n" +
			st.Program + " target add lab https://10.0.0.5:7443 --ca ca.pem --use   # asks for the token",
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
		Aliases: []string{"rm"},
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

// newLogin returns the command that sets the token of the current target.
func newLogin(st *cmdutil.Streams) *cobra.Command {
	var f targetFlags
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Log in to the current target",
		Long: `Log in to the current target with a token. It is read from the terminal without echo, from
standard input or from a file, but never from the command line, where other users could see
it. The brain verifies the token before it is saved.`,
		Example: st.Program + " login\npass show lattice | " + st.Program + " login --token-stdin",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	f.registerToken(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := cmdutil.MutuallyExclusive(cmd, "token-file", "token-stdin"); err != nil {
			return err
		}

		ts, err := cmdutil.LoadTargets()
		if err != nil {
			return err
		}

		t, ok := ts.Targets[ts.Current]
		if !ok {
			return cmdutil.ErrNoTarget
		}
		if t.Token, err = readToken(st, f, ""); err != nil {
			return err
		}
		if _, _, err := verifyTarget(cmd.Context(), &t); err != nil {
			return err
		}

		ts.Targets[ts.Current] = t
		if err := cmdutil.SaveTargets(ts); err != nil {
			return err
		}

		st.Success(ts.Current, "Logged in to %s.", t.URL)
		return nil
	}
	return cmd
}

func newLogout(st *cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:     "logout",
		Short:   "Log out of the current target",
		Long:    "Delete the saved token of the current target. The token stays valid on the brain.",
		Example: st.Program + " logout",
		Args:    cmdutil.RangeArgs(0, 0, ""),
		RunE: func(*cobra.Command, []string) error {
			ts, err := cmdutil.LoadTargets()
			if err != nil {
				return err
			}

			t, ok := ts.Targets[ts.Current]
			if !ok {
				return cmdutil.ErrNoTarget
			}

			t.Token = ""
			ts.Targets[ts.Current] = t
			if err := cmdutil.SaveTargets(ts); err != nil {
				return err
			}

			st.Success(ts.Current, "Logged out of %s.", cmp.Or(t.URL, ts.Current))
			return nil
		},
	}
}
