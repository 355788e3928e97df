package apps

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/inspect"
	"lattice/apply/plan"
	"lattice/apply/source"
	"lattice/apply/watch"
	"lattice/cli/cmdutil"
)

// An upCmd is one run of 'compose up', 'compose create' or 'compose scale'.
type upCmd struct {
	*composeCmd
	options plan.Options
	scales  []string
	yes     bool
	watch   *watch.Session // set by prepare, with the option Watch

	// Only for up:
	detach      bool
	rehearse    *bool
	waitSeconds int
	attachment  execute.Attachment
	logs        logStyle
}

func (c *composeCmd) up() *cobra.Command {
	u := &upCmd{composeCmd: c}
	cmd := &cobra.Command{
		Use:   "up [SERVICE…]",
		Short: "Create, update and start the services",
		Long: `Create or update the services and those they depend on, and start those that don't run. A running service
is updated without downtime, unless it writes to a volume or a directory: then it stops first.
If its new version fails, the old one is kept and the command fails.

With --directories volume, turn the directories that services write to into volumes, which can fail over. That includes host paths.
It shows each one's size and asks, and keeps the original. To go back, --directories mount says how to export the files.

Without --detach, show their output until they have ended, or until Ctrl-C stops them. A second Ctrl-C kills them.`,
		Example: c.st.Program + " compose up -d\n" + c.st.Program + " compose up -d --wait --scale web=3\n" +
			c.st.Program + " compose up --exit-code-from tests",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	u.registerCreateFlags(cmd)
	u.registerStartFlags(cmd)
	timeout := stopTimeoutFlag(cmd)
	cmdutil.AdviseOnFlags(cmd, "p f", "as in Docker, -p and -f come before the command: 'ltc compose -p PROJECT up -d'")
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		if err := u.checkFlags(cmd); err != nil {
			return err
		}

		u.options.StopTimeout = timeout()
		u.options.WaitTimeout = time.Duration(u.waitSeconds) * time.Second
		e, d, err := u.prepare(cmd, services)
		if err != nil {
			return err
		}
		if !u.detach && !u.options.AwaitHealth && !u.options.NoStart {
			return u.attach(cmd.Context(), e, d)
		}
		return execute.New(e).Up(cmd.Context(), d)
	}
	return cmd
}

func (c *composeCmd) create() *cobra.Command {
	u := &upCmd{composeCmd: c}
	cmd := &cobra.Command{
		Use:         "create [SERVICE…]",
		Short:       "Create the services' containers without starting them",
		Long:        "Create the containers of the services and of those they depend on. A changed service is stopped and gets new ones.",
		Example:     c.st.Program + " compose create\n" + c.st.Program + " compose create --force-recreate web",
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{knowsDryRun: ""},
	}

	u.registerCreateFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		u.options.NoStart = true
		return u.upDetached(cmd, services)
	}
	return cmd
}

func (c *composeCmd) scale() *cobra.Command {
	u := &upCmd{composeCmd: c}
	cmd := &cobra.Command{
		Use:   "scale SERVICE=N…",
		Short: "Change how many containers services have",
		Long: "Do what 'up --detach' does for some services, with other numbers of containers. The next 'up' goes back to " +
			"the numbers in the files.",
		Example:     c.st.Program + " compose scale web=3 worker=0",
		Args:        cmdutil.RangeArgs(1, -1, "at least one SERVICE=N"),
		Annotations: map[string]string{knowsDryRun: ""},
	}

	cmd.Flags().BoolVar(&u.options.NoDeps, "no-deps", false, "don't start the services that they depend on")
	u.registerLoadFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var services []string
		for _, text := range args {
			service, _, _ := strings.Cut(text, "=")
			services = append(services, service)
		}
		u.scales = args
		return u.upDetached(cmd, services)
	}
	return cmd
}

// registerCreateFlags adds the flags that up and create have in common.
func (u *upCmd) registerCreateFlags(cmd *cobra.Command) {
	fl := cmd.Flags()
	o := &u.options
	fl.BoolVar(&o.ForceRecreate, "force-recreate", false, "replace containers even if nothing has changed")
	fl.BoolVar(&o.NoRecreate, "no-recreate", false, "keep existing containers even if the files have changed")
	fl.BoolVar(&o.Prune, "remove-orphans", false, "remove the project's services that are in none of the files; their volumes are kept")
	fl.StringArrayVar(&u.scales, "scale", nil, "run N containers of a service: `SERVICE=N`; may be repeated")
	fl.StringArrayVar(&u.files.KeepMounted, "keep-mounted", nil,
		"don't turn `PATH`, such as ./media or /srv/media, into a volume, or copy it for a failover; may be repeated")
	u.registerLoadFlags(cmd)
	imageFlags(cmd, &u.options.Images)
}

// registerLoadFlags adds the flags that the errors of prepare recommend.
func (u *upCmd) registerLoadFlags(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.BoolVarP(&u.yes, "yes", "y", false,
		"don't ask before changing a project that was applied from another directory, uploading more than 100 MB of files, "+
			"or turning directories into volumes")
	fl.BoolVar(&u.yes, "force", false, "the same as --yes")
	leaveDataFlag(cmd, &u.files.LeaveData)
}

// registerStartFlags adds the flags that only up has.
func (u *upCmd) registerStartFlags(cmd *cobra.Command) {
	fl := cmd.Flags()
	o := &u.options
	a := &u.attachment
	fl.BoolVarP(&u.detach, "detach", "d", false, "return when the services have started, without showing their output")
	fl.BoolVar(&o.AwaitHealth, "wait", false, "like --detach, but return when they run, and are healthy if they have a check")
	fl.IntVar(&u.waitSeconds, "wait-timeout", 0, "fail if that, or the wait for a dependency, takes more than `SECONDS`")
	fl.BoolVar(&o.Reset, "reset", false, resetHelp)
	rehearseFlag(cmd, &u.rehearse)
	fl.BoolVarP(&o.Watch, "watch", "w", false, "also sync, restart or rebuild services when their files change, as 'watch' does")
	fl.BoolVar(&o.NoStart, "no-start", false, "only create the containers")
	fl.BoolVar(&o.NoDeps, "no-deps", false, "don't start the services that they depend on")
	fl.BoolVar(&o.RecreateDeps, "always-recreate-deps", false, "replace the containers of the services that they depend on")
	fl.BoolVarP(&o.RenewVolumes, "renew-anon-volumes", "V", false, "replace containers, and give the new ones empty anonymous volumes")
	fl.BoolVar(&a.AbortOnExit, "abort-on-container-exit", false, "stop the services when a container exits, and exit with its code")
	fl.BoolVar(&a.AbortOnFailure, "abort-on-container-failure", false, "stop the services when a container fails, and exit with its code")
	fl.StringVar(&a.ExitCodeFrom, "exit-code-from", "", "exit with the code of `SERVICE`; implies --abort-on-container-exit")
	fl.StringArrayVar(&a.Only, "attach", nil, "show only the output of `SERVICE`; may be repeated")
	fl.StringArrayVar(&a.Except, "no-attach", nil, "don't show the output of `SERVICE`; may be repeated")
	fl.BoolVar(&a.Dependencies, "attach-dependencies", false, "also show the output of the services that they depend on")
	fl.BoolVar(&u.logs.NoColor, "no-color", false, "print no colours")
	fl.BoolVar(&u.logs.NoPrefix, "no-log-prefix", false, "don't print which container a line is from")
	fl.BoolVar(&u.logs.Timestamps, "timestamps", false, "print when each line was written")
	fl.Bool("menu", false, "no effect; there are no keyboard shortcuts")
}

// checkFlags refuses the combinations that Docker Compose refuses.
func (u *upCmd) checkFlags(cmd *cobra.Command) error {
	o := u.options
	a := &u.attachment
	a.AbortOnExit = a.AbortOnExit || (a.ExitCodeFrom != "" && !a.AbortOnFailure)
	switch {
	case u.waitSeconds < 0:
		return cmdutil.UsageError(cmd, "--wait-timeout can't be negative")
	case a.AbortOnExit && a.AbortOnFailure:
		return cmdutil.UsageError(cmd, "--abort-on-container-exit and --abort-on-container-failure can't be used together")
	case (u.detach || o.AwaitHealth) && (a.AbortOnExit || a.AbortOnFailure || a.Dependencies || len(a.Only) > 0):
		return cmdutil.UsageError(cmd, "--detach and --wait can't be used with --abort-on-container-exit, --abort-on-container-failure, "+
			"--exit-code-from, --attach or --attach-dependencies")
	case o.Watch && (u.detach || o.AwaitHealth || o.Images.NoBuild):
		return cmdutil.UsageError(cmd, "--watch can't be used with --detach, --wait or --no-build")
	case a.Dependencies && len(a.Only) > 0:
		return cmdutil.UsageError(cmd, "--attach and --attach-dependencies can't be used together")
	case o.NoRecreate && (o.ForceRecreate || o.RecreateDeps || o.RenewVolumes):
		return cmdutil.UsageError(cmd, "--no-recreate can't be used with --force-recreate, --always-recreate-deps or --renew-anon-volumes")
	}

	return nil
}

func (u *upCmd) upDetached(cmd *cobra.Command, services []string) error {
	if err := u.checkFlags(cmd); err != nil {
		return err
	}
	e, d, err := u.prepare(cmd, services)
	if err != nil {
		return err
	}
	return execute.New(e).Up(cmd.Context(), d)
}

// prepare loads the files, and plans the deployment of services.
func (u *upCmd) prepare(cmd *cobra.Command, services []string) (*apply.Env, *plan.Deployment, error) {
	o := u.options
	o.Services = services
	o.Preview = u.dryRun
	o.Scale = map[string]int{}

	for _, text := range u.scales {
		service, number, _ := strings.Cut(text, "=")
		n, err := strconv.Atoi(number)
		o.Scale[service] = n
		if err != nil || n < 0 {
			return nil, nil, cmdutil.UsageError(cmd, "invalid scale %s: write SERVICE=N", text)
		}
	}

	u.files.Services = services
	u.files.AsCompose = true
	files, err := u.files.load(cmd.Context(), u.st)
	if err != nil {
		return nil, nil, err
	}

	if cmd.Name() == "up" && !cmd.Flags().Changed("remove-orphans") {
		o.Prune = compose.IsTrue(files.Compose.Files.Env["COMPOSE_REMOVE_ORPHANS"])
	}
	a := applyCmd{st: u.st, force: u.yes, rehearse: u.rehearse, out: new(cmdutil.AsJSON)} // standard output belongs to the services
	a.files.brain = u.files.brain
	d, err := a.plan(cmd.Context(), files, o)
	u.watch = a.watch
	return a.engine, d, err
}

// attach carries out d in the foreground.
func (u *upCmd) attach(ctx context.Context, e *apply.Env, d *plan.Deployment) error {
	a := u.attachment
	shown, err := a.Shown(d)
	if err != nil {
		return err
	}

	var services []app.Status
	byName := map[string]*app.App{}
	for _, s := range d.Steps {
		byName[s.App] = &s.Want
	}

	var names []string
	for _, service := range shown {
		services = append(services, app.Status{App: service})
		for i := range service.Instances {
			names = append(names, inspect.Container{Service: &service, Instance: app.Instance{Index: i}}.ShortName())
		}
	}

	slices.Sort(names)
	if len(names) > 0 && !u.dryRun {
		fmt.Fprintln(u.st.Out, "Attaching to", strings.Join(names, ", "))
	}

	u.logs.SplitStreams = true
	show := u.logPrinter(services, u.logs)
	a.Line = func(l app.LogLine) error {
		return show(inspect.Container{Service: byName[l.App], Instance: app.Instance{Index: l.Index}}, l)
	}
	a.Exited = func(in app.Instance, _ bool) { u.printExit(inspect.Container{Service: byName[in.App], Instance: in}) }
	if u.options.Watch {
		a.Meanwhile = u.watchFiles
	}

	var stop func()
	a.Kill, stop = secondInterrupt()
	defer stop()

	hangup := make(chan os.Signal, 1) // a terminal that is closed, or a lost SSH connection, stops nothing
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(hangup, syscall.SIGHUP)
	}
	defer signal.Stop(hangup)

	a.Leave = func() bool { signal.Stop(hangup); return len(hangup) > 0 } // Stop waits for a signal that is being delivered
	code, err := execute.New(e).UpAttached(ctx, d, a)
	if err == nil && code != 0 {
		return RemoteExitCode(code)
	}
	return err
}

// echoTime is the period in which a repeated signal counts as the same signal: timeout(1) signals both the child and
// the process group.
const echoTime = 200 * time.Millisecond

// secondInterrupt returns a channel that is closed at the second Ctrl-C, which would otherwise end the process. The third one does.
func secondInterrupt() (second <-chan struct{}, stop func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		defer signal.Stop(signals)

		var first time.Time
		for {
			select {
			case <-signals:
			case <-ctx.Done():
				return
			}
			if first = cmp.Or(first, time.Now()); time.Since(first) > echoTime {
				return
			}
		}
	}()
	return ctx.Done(), stop
}

func (c *composeCmd) wait() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "wait SERVICE…",
		Short:   "Wait until services have exited",
		Long:    "Wait until all running containers of the services have exited, and exit with the code of the last one.",
		Example: c.st.Program + " compose wait tests\n" + c.st.Program + " compose wait --down-project tests",
		Args:    cmdutil.RangeArgs(1, -1, "at least one SERVICE"),
	}

	down := cmd.Flags().Bool("down-project", false, "then remove all services of the project; their volumes are kept")
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		p, e, err := c.open(cmd.Context())
		if err != nil {
			return err
		}

		code, err := inspect.Wait(cmd.Context(), e, p, services, func(in app.Instance) {
			fmt.Fprintf(c.st.Out, "container %q exited with status code %d\n", in.ContainerID(), inspect.ExitCode(in))
		})
		if err == nil && *down {
			err = control.Down(cmd.Context(), e, source.ComposeProject{Name: p.Name}, control.DownOptions{Orphans: true})
		}
		if code != 0 {
			if err != nil {
				return err
			}
			return RemoteExitCode(code)
		}
		return err
	}
	return cmd
}
