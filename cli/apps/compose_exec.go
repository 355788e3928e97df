package apps

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/inspect"
	"lattice/apply/source"
	"lattice/cli/cmdutil"
)

func (c *composeCmd) exec() *cobra.Command {
	var privileged bool
	r := sessions.Request{Kind: sessions.KindExec}
	cmd := &cobra.Command{
		Use:   "exec SERVICE COMMAND ARGS…",
		Short: "Run a command in a service",
		Long: "Run a command in a service's first running container, or in the one given by --index, and exit with the " +
			"command's exit code.",
		Example: c.st.Program + " compose exec web sh\n" + c.st.Program +
			" compose exec -u root -w /var/www web ls -l\n" + c.st.Program + " compose exec -T db pg_dump app > dump.sql",
		Args:                  cmdutil.RangeArgs(2, -1, "SERVICE and a command"),
		DisableFlagsInUseLine: true,
	}

	streams := registerStreamFlags(cmd)
	number := numberFlag(cmd)
	execFlags(cmd, &r)
	cmd.Flags().BoolVarP(&r.Detach, "detach", "d", false, "run the command in the background, and discard its output")
	cmd.Flags().BoolVar(&privileged, "privileged", false, "no effect; a command has the capabilities of its service")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p, e, err := c.open(cmd.Context())
		if err != nil {
			return err
		}
		if r.TTY, err = streams.wantsTTY(cmd, c.st); err != nil && !r.Detach {
			return err
		}

		r.Command = args[1:]
		r.Env = withValues(r.Env, p)
		r.TTY = r.TTY && !r.Detach
		if err := r.Validate(); err != nil {
			return cmdutil.UsageError(cmd, "%w", err)
		}

		in, err := inspect.RunningContainer(cmd.Context(), e, p, args[0], *number)
		if err != nil {
			return err
		}

		r.Term = terminalType(in.App.Env, r.Env)
		if privileged && !in.App.Privileged {
			c.st.Warn("--privileged is ignored: a command has the capabilities of its service, which cap_add extends")
		}
		return c.passExitCode(attach(cmd.Context(), streams.of(c.st, !r.Detach), targetOf(e, in.Instance), r), !r.Detach)
	}
	return cmd
}

// terminalType returns TERM for a command. As in Docker, it isn't the user's, which few images know.
func terminalType(service map[string]string, given []string) string {
	for _, v := range slices.Backward(given) {
		if kind, ok := strings.CutPrefix(v, "TERM="); ok {
			return kind
		}
	}
	if kind := service["TERM"]; kind != "" && kind != app.HiddenValue {
		return kind
	}
	return "xterm"
}

// passExitCode makes the codes for a program that can't be run, 126 and 127, ours if wanted.
func (c *composeCmd) passExitCode(err error, wanted bool) error {
	if f, ok := errors.AsType[*cmdutil.Failure](err); ok && wanted && (f.Code == 126 || f.Code == 127) {
		c.st.PrintError(err)
		return RemoteExitCode(f.Code)
	}
	return err
}

// withValues fills in variables that have no value from the project's environment, and drops any that aren't set there.
func withValues(env []string, p source.ComposeProject) (all []string) {
	for _, v := range env {
		value, ok := os.LookupEnv(v)
		if !ok && p.Files != nil {
			value, ok = p.Files.Env[v]
		}
		if strings.Contains(v, "=") {
			all = append(all, v)
		} else if ok {
			all = append(all, v+"="+value)
		}
	}

	return all
}

func targetOf(e *apply.Env, in app.Instance) execTarget {
	return execTarget{brain: e.Brain, name: in.App, index: in.Index}
}

// numberFlag adds --index, which counts from 1.
func numberFlag(cmd *cobra.Command) *int {
	return cmd.Flags().Int("index", 0, "use the service's container number `N`; the first is 1")
}

// streamFlags say how 'compose exec' and 'compose run' connect to a process.
type streamFlags struct{ noTTY, interactive bool }

// registerStreamFlags adds them to a command of which all that follows SERVICE is the process's command.
func registerStreamFlags(cmd *cobra.Command) *streamFlags {
	f := &streamFlags{}
	fl := cmd.Flags()
	fl.BoolVarP(&f.noTTY, "no-tty", "T", false, "don't allocate a terminal, even if standard input and output are one")
	fl.BoolP("tty", "t", true, "allocate a terminal if standard input and output are one")
	fl.BoolVarP(&f.interactive, "interactive", "i", true, "pass standard input on; --interactive=false turns that off")
	fl.SetInterspersed(false)
	fl.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(map[string]string{"no-TTY": "no-tty", "volumes": "volume", "labels": "label"}[name], name))
	})
	return f
}

var errNoTerminal = errors.New("standard input is not a terminal, so it can't be attached to one")

// wantsTTY reports whether the process gets a terminal. --no-tty=false insists on one.
func (f *streamFlags) wantsTTY(cmd *cobra.Command, st *cmdutil.Streams) (bool, error) {
	switch {
	case !cmd.Flags().Changed("no-tty") || f.noTTY:
		return !f.noTTY && readsTerminal(st) && st.Out.TTY, nil
	case f.interactive && !readsTerminal(st):
		return false, errNoTerminal
	}
	return true, nil
}

// of returns the streams for the process, which have no input unless it's wanted.
func (f *streamFlags) of(st *cmdutil.Streams, input bool) *cmdutil.Streams {
	if input && f.interactive {
		return st
	}
	without := *st
	without.In = strings.NewReader("")
	return &without
}

func readsTerminal(st *cmdutil.Streams) bool {
	file, ok := st.In.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

func (c *composeCmd) top() *cobra.Command {
	return &cobra.Command{
		Use:         "top [SERVICE…]",
		Short:       "List the processes of the services",
		Long:        "List the processes in the running containers. Users and process IDs are those inside each container.",
		Example:     c.st.Program + " compose top\n" + c.st.Program + " compose top web",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
		RunE: func(cmd *cobra.Command, services []string) error {
			p, e, err := c.open(cmd.Context())
			if err != nil {
				return err
			}

			rows, err := inspect.Top(cmd.Context(), e, p, services)
			if len(rows) == 0 {
				return err
			}

			table := tabwriter.NewWriter(c.st.Out, 4, 1, 2, ' ', 0)
			fmt.Fprintln(table, "SERVICE\t#\tUID\tPID\tPPID\tC\tSTIME\tTTY\tTIME\tCMD")
			for _, row := range rows {
				fmt.Fprintln(table, strings.Join(row, "\t"))
			}
			return errors.Join(err, table.Flush())
		},
	}
}
