package apps

import (
	"github.com/spf13/cobra"

	"lattice/app/sessions"
	"lattice/cli/cmdutil"
)

func newExec(st *cmdutil.Streams) *cobra.Command {
	var tty ttyFlags
	r := sessions.Request{Kind: sessions.KindExec}
	cmd := &cobra.Command{
		Use:   "exec APP|TASK -- COMMAND ARGS…",
		Short: "Run a command in an instance",
		Long: `Run a command in an instance of an app, or in a task, within its limits. It runs without
a shell, so it works in images that have none. Standard input and output are connected
to the command.

The exit code is the command's own, or 128+N if signal N ended it, 127 if the image has
no such program, 255 if the session broke.`,
		Example: st.Program + " exec web -- nginx -t\n" +
			st.Program + " exec web -i 2 -- cat /etc/hosts\n" +
			st.Program + " exec db/0 -- pg_dump app > dump.sql",
		DisableFlagsInUseLine: true,
		Args:                  cmdutil.RangeArgs(2, -1, "APP and a command"),
	}

	index := indexFlag(cmd)
	tty.register(cmd)
	execFlags(cmd, &r)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.Command = args[1:]
		var err error
		if r.TTY, err = tty.wanted(cmd, st); err != nil {
			return err
		}
		if err := r.Validate(); err != nil {
			return cmdutil.UsageError(cmd, "%w", err)
		}

		in, err := findExecTarget(cmd, args[0], *index)
		if err != nil {
			return err
		}
		return attach(cmd.Context(), st, in, r)
	}
	return cmd
}

// execFlags adds the flags that say how a command runs.
func execFlags(cmd *cobra.Command, r *sessions.Request) {
	cmd.Flags().StringArrayVarP(&r.Env, "env", "e", nil, "set the variable `NAME=VALUE`; may be repeated")
	cmd.Flags().StringVarP(&r.User, "user", "u", "", "run as `USER`, by name or number (default: the app's user)")
	cmd.Flags().StringVarP(&r.Dir, "workdir", "w", "", "run in the directory `DIR` (default: the app's working directory)")
}
