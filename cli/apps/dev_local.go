package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"lattice/api"
	"lattice/app"
	"lattice/app/fork"
	"lattice/cli/cmdutil"
)

// Exit codes, as in a shell.
const (
	exitCannotRun = 126
	exitNotFound  = 127
	exitSignalled = 128 // plus the signal's number
)

// runLocally is dev with a command.
func (d *devCmd) runLocally(ctx context.Context, command []string) error {
	if _, err := exec.LookPath(command[0]); err != nil {
		hint := fmt.Sprintf("the command runs on this machine; '%s exec APP -- COMMAND' runs one in a container", d.st.Program)
		return &cmdutil.Failure{Code: exitNotFound, Err: err, Hint: hint}
	}
	if err := d.locate(ctx, false); err != nil {
		return err
	}
	if err := d.enter(ctx); err != nil {
		return err
	}
	local, err := d.describeLocal(ctx)
	if err != nil {
		return err
	}

	lasting, stop := context.WithCancel(context.WithoutCancel(ctx)) // after Ctrl-C, the command may need its database to clean up
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() { d.keepAwake(lasting) })

	local.Shell = os.Environ()
	local.Open = func(t fork.Tunnel) int { return d.openTunnel(lasting, &background, t, local.Own.Apps) }
	env, err := local.Env()
	if err != nil {
		return err
	}
	if len(env.LeftOut) > 0 {
		d.st.Info("note: left out, because they only suit a container: %s", d.st.Err.Sanitize(strings.Join(env.LeftOut, ", ")))
	}
	if len(env.Inherited) > 0 {
		d.st.Warn("these variables still have production's values, and the command can reach whatever this machine can: %s\n"+
			"'%s env set --project %s NAME=VALUE' changes one in your fork.",
			d.st.Err.Sanitize(strings.Join(env.Inherited, ", ")), d.st.Program, d.fork.Name)
	}
	if err := d.approve(ctx, local.App.Name, env); err != nil {
		return err
	}

	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = d.st.In
	cmd.Stdout = d.st.Out.W
	cmd.Stderr = d.st.Err.W
	cmd.Env = local.Shell
	for name, value := range env.Values { // they win over the shell's, which may be production's
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return runWithSignals(ctx, cmd)
}

// approve asks before the command gets variables that are new to this machine, if another editor may have chosen them, or if they have
// production's credentials.
func (d *devCmd) approve(ctx context.Context, appName string, env fork.LocalEnv) error {
	saved, _ := cmdutil.CurrentTarget() // the client has reported any error
	ofProduction := appName + " in production"
	foreign := env.Foreign.Unapproved(saved.Approved[appName])
	credentials := env.Credentials.Unapproved(saved.Approved[ofProduction])
	if len(foreign)+len(credentials) == 0 {
		return nil
	}

	var gifts []string
	if len(credentials) > 0 {
		gifts = append(gifts, "production's values, with which it can act in production's name: "+strings.Join(credentials, ", "))
	}
	if len(foreign) > 0 && !d.yes && d.mayHaveEditors(ctx) {
		gifts = append(gifts, fmt.Sprintf("new or changed variables that any editor of %s can set, and that can make it run their code: %s",
			d.parent, strings.Join(foreign, ", ")))
	}
	if len(gifts) > 0 && !d.yes {
		effect := "give your command " + d.st.Err.Sanitize(strings.Join(gifts, "; and "))
		hint := fmt.Sprintf("if you expect them, run '%s dev --yes -- COMMAND'", d.st.Program)
		if err := d.st.ConfirmEffect(effect, hint); err != nil {
			return err
		}
	}

	err := cmdutil.ChangeSavedTarget(func(t *cmdutil.Target) {
		if t.Approved == nil {
			t.Approved = map[string]map[string]string{}
		}
		t.Approved[appName] = env.Foreign
		t.Approved[ofProduction] = env.Credentials
	})
	if err != nil {
		d.st.Warn("can't remember that you have approved of the variables: %v", err)
	}
	return nil
}

// mayHaveEditors reports whether anybody but admins may be able to change the fork. Only admins can list the users.
func (d *devCmd) mayHaveEditors(ctx context.Context) bool {
	users, err := d.brain.Users(ctx)
	return err != nil || api.HasEditors(users, d.parent) || api.HasEditors(users, d.fork.Name)
}

// describeLocal asks the cluster for all that the command's variables depend on. A fork without apps first gets the directory.
func (d *devCmd) describeLocal(ctx context.Context) (l fork.Local, err error) {
	l.Fork = app.Project{Name: d.fork.Name, Fork: &d.fork.Fork}
	if l.Own, err = d.setupOf(ctx, d.fork.Name); err != nil {
		return l, err
	}
	if _, isDeployed := fork.MainApp(d.name, l.Own.Apps); !isDeployed {
		d.st.Info("%s isn't deployed yet, so this directory is deployed to your fork first.", d.parent)
		onStderr := *d.st
		onStderr.Out = d.st.Err
		if err := d.development(&onStderr).Deploy(ctx); err != nil {
			return l, err
		}
		if l.Own, err = d.setupOf(ctx, d.fork.Name); err != nil {
			return l, err
		}
	}
	if l.Parent, err = d.setupOf(ctx, d.parent); err != nil {
		return l, err
	}
	if l.App, err = d.chooseApp(l.Own.Apps); err != nil {
		return l, err
	}

	l.Services = map[string]app.ServiceSpec{}
	for _, b := range l.App.Services {
		s, err := d.brain.Service(ctx, app.JoinName(b.Service, d.fork.Name))
		if err != nil {
			return l, fmt.Errorf("get the credentials of %s: %w", b.Service, err)
		}
		l.Services[b.Service] = s.ServiceSpec
	}
	return l, nil
}

func (d *devCmd) setupOf(ctx context.Context, project string) (s fork.Setup, err error) {
	if s.Apps, err = d.appsOf(ctx, project); err != nil {
		return s, fmt.Errorf("list the apps: %w", err)
	}
	if s.Variables, err = d.brain.VariableValues(ctx, project); err != nil {
		return s, fmt.Errorf("get the variables of %s: %w", project, err)
	}
	return s, nil
}

// chooseApp returns the app of the fork whose variables the command gets. It's the zero value if the fork only has databases.
func (d *devCmd) chooseApp(apps []app.Status) (app.App, error) {
	var names []string
	for _, s := range apps {
		short, _ := app.SplitName(s.App.Name)
		if !s.App.IsDatabase() && !s.App.Origin.OneOff {
			names = append(names, short)
		}
	}

	main, _ := fork.MainApp(d.name, apps)
	wanted, _ := app.SplitName(cmp.Or(d.app, main.Name))
	if d.app != "" && !slices.Contains(names, wanted) {
		return main, &cmdutil.Failure{
			Code: cmdutil.ExitCommand,
			Err:  fmt.Errorf("your fork %s has no app %s", d.fork.Name, d.app),
			Hint: "choose one of " + strings.Join(names, ", "),
		}
	}
	if d.app == "" && len(names) > 1 {
		d.st.Info("The command gets the variables of %s; --app chooses another app.", wanted)
	}

	if i := slices.IndexFunc(apps, func(s app.Status) bool { return s.App.Name == app.JoinName(wanted, d.fork.Name) }); i >= 0 {
		return apps[i].App, nil
	}
	return main, nil
}

// openTunnel is fork.Local.Open. The tunnel runs in background until ctx is done.
func (d *devCmd) openTunnel(ctx context.Context, background *sync.WaitGroup, t fork.Tunnel, apps []app.Status) int {
	short, _ := app.SplitName(t.App)
	port := 0
	if t.SamePort {
		port = t.Port
	}
	ln, err := net.Listen("tcp", net.JoinHostPort(fork.Loopback, strconv.Itoa(port)))
	if err != nil {
		d.st.Warn("there is no tunnel to %s: %v; with a variable for its port, such as DB_PORT beside DB_HOST, any port will do", short, err)
		return 0
	}
	d.st.Info("%s forwards to port %d of %s.", ln.Addr(), t.Port, t.App)

	i := slices.IndexFunc(apps, func(s app.Status) bool { return s.App.Name == t.App })
	in := execTarget{brain: d.brain, name: t.App, index: firstRunning(apps[i])}
	background.Go(func() {
		// Images of databases trust connections to localhost, and every user of this machine can connect to the tunnel.
		err := serveForward(ctx, d.st, ln, in, hostPort{t.Host(), t.Port})
		if ctx.Err() == nil {
			d.st.Warn("the tunnel to %s has ended: %v", short, err)
		}
	})
	return ln.Addr().(*net.TCPAddr).Port
}

// runWithSignals runs a command unless ctx is done, passes signals on to it, and returns its exit code as a RemoteExitCode.
func runWithSignals(ctx context.Context, cmd *exec.Cmd) error {
	signals := make(chan os.Signal, 4)
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(s) { // as SIGHUP is under nohup
			signal.Notify(signals, s)
		}
	}
	defer close(signals)
	defer signal.Stop(signals)

	if err := ctx.Err(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return &cmdutil.Failure{Code: exitCannotRun, Err: err, Hint: noHint}
	}
	go func() {
		for s := range signals {
			if !reachesChildren(s) { // many programs take a second Ctrl-C as an order to skip their clean-up
				_ = cmd.Process.Signal(s) // it may have ended
			}
		}
	}()

	err := cmd.Wait()
	exit, hasExited := errors.AsType[*exec.ExitError](err)
	if !hasExited {
		return err
	}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return RemoteExitCode(exitSignalled + int(status.Signal()))
	}
	return RemoteExitCode(exit.ExitCode())
}
