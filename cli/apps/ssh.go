package apps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"lattice/app/sessions"
	"lattice/cli/cmdutil"
)

type sshFlags struct {
	tty         ttyFlags
	local       []string
	remote      []string
	forwardOnly bool
	fingerprint bool
	out         *cmdutil.Format
}

func newSSH(st *cmdutil.Streams) *cobra.Command {
	var f sshFlags
	cmd := &cobra.Command{
		Use:   "ssh APP|TASK [-- COMMAND…]",
		Short: "Open a shell in an instance, or forward ports",
		Long: `Open a shell in an instance of an app or in a task, or run a shell command there, as the
app's user and within its limits. The exit code is the command's own, or 128+N if signal N
ended it, 127 if there is no such program, 255 if the session broke.

-L listens on this machine and connects from inside the instance; -R listens inside the
instance and connects from this machine. Both can be repeated and carry any number of
connections. Add -N to only forward ports.

OpenSSH's ssh, scp and sftp also work, on the brain's SSH port. The user name is APP or APP/INDEX.
Use your token as the password, or add a key with 'ssh-key add'. --fingerprint prints
the port's host key.`,
		Example: st.Program + " ssh web\n" +
			st.Program + " ssh web -i 2 -- 'ps aux | head'\n" +
			st.Program + " ssh db -N -L 5432:localhost:5432 -L 8081:localhost:8080\n" +
			st.Program + " ssh web -N -R 9000:localhost:9000\n" +
			"ssh -p 2222 web/0@BRAIN",
		DisableFlagsInUseLine: true,
		Args: func(cmd *cobra.Command, got []string) error {
			if f.fingerprint {
				return cmdutil.RangeArgs(0, 1, "APP")(cmd, got)
			}
			return cmdutil.RangeArgs(1, -1, "APP")(cmd, got)
		},
	}

	index := indexFlag(cmd)
	cmd.Flags().StringArrayVarP(&f.local, "local", "L", nil,
		"forward a local port to the instance: `[LISTEN:]PORT:HOST:PORT`; may be repeated")
	cmd.Flags().StringArrayVarP(&f.remote, "remote", "R", nil,
		"forward a port in the instance to this machine: `[LISTEN:]PORT:HOST:PORT`; may be repeated")
	cmd.Flags().BoolVarP(&f.forwardOnly, "no-shell", "N", false, "only forward ports, without a shell")
	cmd.Flags().BoolVar(&f.fingerprint, "fingerprint", false, "print the address and host key of the brain's SSH port")
	cmdutil.AdviseOnName(cmd, "console", "'ltc ssh APP' opens a shell, and 'ltc status' lists the apps")
	f.tty.register(cmd)
	f.out = cmdutil.FormatFlag(cmd)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if f.fingerprint {
			return printHostKey(cmd.Context(), st, *f.out)
		}
		return f.run(cmd, st, args, *index)
	}
	return cmd
}

func (f *sshFlags) run(cmd *cobra.Command, st *cmdutil.Streams, args []string, index int) error {
	line := strings.Join(args[1:], " ")
	if f.forwardOnly && line != "" {
		return cmdutil.UsageError(cmd, "-N can't be used with a command")
	}
	if f.forwardOnly && len(f.local)+len(f.remote) == 0 {
		return cmdutil.UsageError(cmd, "-N needs a port to forward: use -L or -R")
	}

	forwards, err := parseForwards(f.local, f.remote)
	if err != nil {
		return cmdutil.UsageError(cmd, "%w", err)
	}

	tty, err := f.tty.wanted(cmd, st)
	if err != nil {
		return err
	}

	in, err := findExecTarget(cmd, args[0], index)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(cmd.Context())
	defer cancel(nil)

	wait, err := startForwards(ctx, st, in, forwards, cancel)
	if err != nil {
		return err
	}
	defer wait()

	if f.forwardOnly {
		<-ctx.Done()
		if cmd.Context().Err() != nil {
			return nil // Ctrl-C is the normal way to end it
		}
		return sessionBroken(in, context.Cause(ctx))
	}

	if tty && line == "" {
		st.Info("Connecting to %s", in)
	}
	err = attach(cmd.Context(), st, in, sessions.Request{Kind: sessions.KindShell, ShellLine: line, TTY: tty})
	cancel(nil)
	return err
}

// printHostKey prints address and host key of the brain's SSH port.
func printHostKey(ctx context.Context, st *cmdutil.Streams, out cmdutil.Format) error {
	t, err := cmdutil.CurrentTarget()
	if err != nil {
		return err
	}

	b, err := cmdutil.Dial(t)
	if err != nil {
		return err
	}

	info, err := b.Info(ctx)
	if err != nil {
		return err
	}
	if info.SSH == nil {
		return &cmdutil.Failure{Code: cmdutil.ExitCommand,
			Err:  errors.New("the brain has no SSH port: port 2222 was in use when it started, or --ssh is off"),
			Hint: "'" + st.Program + " ssh APP' works without it"}
	}
	if out != cmdutil.AsTable {
		return out.Encode(st.Out, info.SSH)
	}
	if st.Quiet {
		fmt.Fprintln(st.Out, info.SSH.Fingerprint)
		return nil
	}

	u, err := url.Parse(t.URL)
	if err != nil {
		return err
	}

	host := u.Hostname()
	known := host
	if info.SSH.Port != 22 {
		known = "[" + host + "]:" + strconv.Itoa(info.SSH.Port)
	}

	var tab cmdutil.Table
	tab.Row("Address:", net.JoinHostPort(host, strconv.Itoa(info.SSH.Port)))
	tab.Row("Fingerprint:", info.SSH.Fingerprint)
	tab.Row("known_hosts:", known+" "+info.SSH.HostKey)
	tab.Write(st.Out)
	st.Info("%s", fmt.Sprintf("\nNext: ssh -p %d APP/0@%s", info.SSH.Port, host))
	adviseGitRemote(st, info.SSH.Port)
	return nil
}
