package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"lattice/apply/compose"
	"lattice/apply/execute"
	"lattice/cli/cmdutil"
)

// A composeRun is one run of 'compose run'.
type composeRun struct {
	upCmd
	override compose.Override
	oneOff   execute.OneOff
	streams  *streamFlags
}

func (c *composeCmd) run() *cobra.Command {
	r := &composeRun{upCmd: upCmd{composeCmd: c}}
	cmd := &cobra.Command{
		Use:   "run SERVICE [COMMAND ARGS…]",
		Short: "Run a command in a new container of a service",
		Long: `Start the services that SERVICE depends on, run a command in a one-off container with the service's
settings, volumes and networks, and exit with the command's exit code. The service's ports aren't published
unless --service-ports is given.

Signals are passed on to the command. If you lose the connection, it keeps running, and --rm still removes the
container when it has ended.`,
		Example: c.st.Program + " compose run --rm web ./manage.py migrate\n" + c.st.Program + " compose run --rm --no-deps -e DEBUG=1 web sh\n" +
			c.st.Program + " compose run --rm -T db psql -h db < dump.sql",
		Args:                  cmdutil.RangeArgs(1, -1, "SERVICE"),
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{knowsDryRun: ""},
		RunE:                  r.run,
	}

	r.streams = registerStreamFlags(cmd)
	fl := cmd.Flags()
	o := &r.override
	fl.BoolVarP(&r.detach, "detach", "d", false, "run it in the background, and print the container's ID")
	fl.BoolVar(&r.oneOff.AutoRemove, "rm", false, "remove the container and its anonymous volumes when it has ended")
	fl.StringVar(&r.oneOff.Name, "name", "", "call the container `NAME`")
	fl.BoolVar(&r.oneOff.UseAliases, "use-aliases", false, "let other services also reach it by the service's names")
	fl.BoolVar(&r.options.NoDeps, "no-deps", false, "don't start the services that it depends on")
	fl.BoolVar(&r.options.Prune, "remove-orphans", false, "remove the project's services that are in none of the files")
	fl.String("entrypoint", "", "replace the image's entrypoint with `COMMAND`")
	fl.StringVarP(&o.User, "user", "u", "", "run as `USER`, by name or number")
	fl.StringVarP(&o.Dir, "workdir", "w", "", "run in the directory `DIR`")
	fl.StringArrayVarP(&o.Env, "env", "e", nil, "set the variable `NAME=VALUE`, or pass NAME on; may be repeated")
	fl.StringArrayVar(&o.EnvFiles, "env-from-file", nil, "set the variables in `FILE`; may be repeated")
	fl.StringArrayVarP(&o.Labels, "label", "l", nil, "set the label `NAME=VALUE`; may be repeated")
	fl.StringArrayVar(&o.CapAdd, "cap-add", nil, "add a Linux `CAPABILITY`; may be repeated")
	fl.StringArrayVar(&o.CapDrop, "cap-drop", nil, "drop a Linux `CAPABILITY`; may be repeated")
	fl.StringArrayVarP(&o.Volumes, "volume", "v", nil, "also mount a volume or directory: `SOURCE:PATH[:ro]`; may be repeated")
	fl.BoolVarP(&o.ServicePorts, "service-ports", "P", false, "publish the service's ports")
	fl.StringArrayVarP(&o.Publish, "publish", "p", nil, "publish `[HOST-PORT:]PORT`; may be repeated")
	r.registerLoadFlags(cmd)
	imageFlags(cmd, &r.options.Images)
	return cmd
}

func (r *composeRun) run(cmd *cobra.Command, args []string) (err error) {
	if err := r.completeOverride(cmd, args); err != nil {
		return err
	}

	r.files.Override = &r.override
	r.options.DepsOnly = true
	r.oneOff.Attached = !r.detach

	e, d, err := r.prepare(cmd, args[:1])
	if err != nil {
		return err
	}

	ctx := cmd.Context()
	in, err := execute.New(e).RunOneOff(ctx, d, r.oneOff)
	if err != nil || r.dryRun {
		return err
	}
	if r.detach {
		fmt.Fprintln(r.st.Out, cmp.Or(in.ContainerID(), in.App))
		return nil
	}

	a := attachment{tty: r.override.TTY, input: r.override.StdinOpen, signals: true, keys: defaultDetachKeys}
	err = a.run(ctx, r.st, targetOf(e, in))
	if _, exited := errors.AsType[RemoteExitCode](err); exited || err == nil {
		return cmp.Or(execute.AwaitOneOff(context.WithoutCancel(ctx), e, in.App), err)
	}
	if errors.Is(err, errDetached) {
		return nil
	}
	return err
}

// completeOverride checks the flags, and fills in the fields that no flag sets directly.
func (r *composeRun) completeOverride(cmd *cobra.Command, args []string) (err error) {
	o := &r.override
	fl := cmd.Flags()
	if err := cmdutil.MutuallyExclusive(cmd, "service-ports", "publish"); err != nil {
		return err
	}
	if err := cmdutil.MutuallyExclusive(cmd, "tty", "no-tty"); err != nil {
		return err
	}
	if tty := fl.Lookup("tty"); tty.Changed { // here, unlike for exec, it insists
		_ = fl.Set("no-tty", fmt.Sprint(tty.Value.String() == "false")) // the value is valid
	}
	if entrypoint := fl.Lookup("entrypoint"); entrypoint.Changed {
		o.Entrypoint = new(entrypoint.Value.String())
	}

	o.Service = args[0]
	o.Command = args[1:]
	o.StdinOpen = r.streams.interactive
	if o.TTY, err = r.streams.wantsTTY(cmd, r.st); err == nil {
		o.BaseDir, err = os.Getwd()
	}
	return err
}
